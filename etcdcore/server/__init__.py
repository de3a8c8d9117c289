"""An etcd server: one Raft member with its gRPC services and its ports.

- `server`: startup and shutdown (start reading here)
- `client_ports`: the listeners for clients and metrics
- `peer_port`: the listener for other members
- `corruption`: the comparison of the members' hashes
- `startup_log`: the settings that are logged at startup

The package may import all of etcdcore except `cli` and `embed`.
"""

from importlib import import_module


def __getattr__(name: str) -> object:
    """Imports `EtcdServer` on first use, so that importing only `peer_port` does not load the gRPC services."""
    if name == "EtcdServer":
        return getattr(import_module(f"{__name__}.server"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
