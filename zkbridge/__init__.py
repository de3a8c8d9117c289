"""A ZooKeeper server that stores its tree in an etcd v3 keyspace.

Start with `cli` for the commands and `server` for the running process. docs/api.md lists the public API.
"""

__all__: list[str] = []

__version__ = "0.1.0"
