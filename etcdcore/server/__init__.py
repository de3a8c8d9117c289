"""An etcd server: a member with its services, client ports and peer port. Start with `server`.

The package may import all of etcdcore except `cli` and `embed`.
"""

from importlib import import_module


def __getattr__(name: str) -> object:
    """Imports `EtcdServer` on first use, so that importing only `peer_port` does not load the gRPC services."""
    if name == "EtcdServer":
        return getattr(import_module(f"{__name__}.server"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
