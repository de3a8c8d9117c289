"""Creates the backend for an external etcd from the settings."""

from zkbridge.backend.external.batches import Limits
from zkbridge.backend.external.store import EtcdBackend, connect_external
from zkbridge.config.external_etcd import ExternalEtcd


def open_external(settings: ExternalEtcd, prefix: str) -> EtcdBackend:
    """Returns the client for an external etcd. The client connects only when its `serve` task runs.

    Raises BackendError if a certificate cannot be read.
    """
    return connect_external(
        settings.endpoints,
        settings.user,
        settings.password,
        settings.certificates,
        prefix.encode(),
        Limits(settings.operations_max, settings.request_bytes_max, settings.is_merging),
    )
