"""From the settings to a store that is a cluster of its own."""

from zkbridge.backend.external.batches import Limits
from zkbridge.backend.external.store import EtcdBackend, connect_external
from zkbridge.config.external_etcd import ExternalEtcd


def open_external(settings: ExternalEtcd, prefix: str) -> EtcdBackend:
    """Connects when it is served. Raises BackendError over certificates that can't be read."""
    return connect_external(
        settings.endpoints,
        settings.user,
        settings.password,
        settings.certificates,
        prefix.encode(),
        Limits(settings.operations_max, settings.request_bytes_max, settings.is_merging),
    )
