"""A ZooKeeper server whose tree lives in an etcd v3 keyspace."""

__all__: list[str] = []

__version__ = "0.1.0"
