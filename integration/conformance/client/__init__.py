"""A ZooKeeper client that works with raw frames and shares no code with the server. Start at `raw_client`."""
