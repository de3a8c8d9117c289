"""Runs the edge cases of the client protocol (docs/zookeeper-protocol.md) on zkbridge and on ZooKeeper."""
