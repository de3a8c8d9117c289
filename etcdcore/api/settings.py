"""The settings of the etcd API services."""

from dataclasses import dataclass
from typing import Final

from etcdcore.config.errors import ConfigError
from etcdcore.rpc.response_memory import RESPONSE_BYTES_MAX

OVERHEAD_BYTES: Final = 512 * 1024
"""The number of bytes by which a gRPC message may exceed the request size limit.

Watch responses are fragmented at the request size limit plus this overhead.
"""
PROGRESS_INTERVAL_MIN_S: Final = 0.1
LEASE_TTL_MIN_S: Final = 1


@dataclass(frozen=True, slots=True)
class ApiSettings:
    """The immutable settings of the etcd API, with etcd's defaults. The constructor raises ConfigError for a bad value.

    `etcdcore.config.flags` defines the corresponding command-line flags.
    """

    request_bytes_max: int = 1_572_864
    transaction_operations_max: int = 128
    progress_interval_s: float = 600.0
    """The interval of watch progress notifications. A random jitter of up to 10% is added."""
    lease_ttl_min_s: int = 2
    """The minimum TTL of a lease: one and a half election timeouts, rounded up to seconds.

    A shorter lease could expire during a leader election.
    """
    election_timeout_s: float = 1.0
    request_timeout_s: float = 7.0
    """How long a write may wait to be applied before its call fails with a timeout.

    The default is etcd's: five seconds for disk latency plus two election timeouts.
    """

    stop_on_defrag: bool = False
    """If true, gRPC health reports NOT_SERVING during defragmentation (feature gate StopGRPCServiceOnDefrag)."""
    client_cert_auth: bool = False
    """If true, a call without an auth token is authenticated by the common name (CN) in its client certificate."""
    response_bytes_max: int = RESPONSE_BYTES_MAX
    """The size limit of one response (`--max-response-bytes`). etcd has no such limit."""

    def __post_init__(self) -> None:
        if self.request_bytes_max < 0 or self.transaction_operations_max < 0:
            raise ConfigError("request_bytes_max and transaction_operations_max must not be negative")
        if self.progress_interval_s < PROGRESS_INTERVAL_MIN_S:
            raise ConfigError(f"progress_interval_s must be at least {PROGRESS_INTERVAL_MIN_S}")
        if self.lease_ttl_min_s < LEASE_TTL_MIN_S:
            raise ConfigError(f"lease_ttl_min_s must be at least {LEASE_TTL_MIN_S}")
