"""The size, stream and keepalive limits of the gRPC server. The defaults are etcd's."""

from dataclasses import dataclass
from typing import Final

REQUEST_BYTES_MAX: Final = 1_572_864
GRPC_OVERHEAD_BYTES: Final = 524_288


@dataclass(frozen=True, slots=True)
class RpcLimits:
    """The limits of a gRPC server. Source: etcd server/embed/config.go, server/etcdserver/api/v3rpc/grpc.go."""

    receive_bytes_max: int = REQUEST_BYTES_MAX + GRPC_OVERHEAD_BYTES
    """The largest gRPC request message. A larger one is refused with RESOURCE_EXHAUSTED."""
    streams_max: int = 0xFFFFFFFF
    """The limit on concurrent calls per connection (`--max-concurrent-streams`)."""
    ping_interval_min_s: float = 5.0
    """A client that pings more often than this is disconnected (`--grpc-keepalive-min-time`). 0 disables the check."""
    ping_interval_s: float = 7200.0
    """The server pings a connection that has been idle this long (`--grpc-keepalive-interval`). 0 disables pings."""
    ping_timeout_s: float = 20.0
    """The server closes a connection that leaves a ping unanswered this long (`--grpc-keepalive-timeout`)."""
    slow_call_s: float = 0.3
    """A unary call that takes longer is logged (`--warning-unary-request-duration`)."""
