"""The steps of a script. Each step finishes before the next starts, but consecutive reads are sent concurrently."""

from __future__ import annotations

from dataclasses import dataclass

from google.protobuf import text_format
from google.protobuf.message import Message

from etcdcore.pb import rpc_pb2


@dataclass(frozen=True, slots=True)
class Method:
    """A unary method: its path, its response class, and whether it is read-only."""

    path: str
    response: type[Message]
    reads: bool = False


RANGE = Method("/etcdserverpb.KV/Range", rpc_pb2.RangeResponse, reads=True)
PUT = Method("/etcdserverpb.KV/Put", rpc_pb2.PutResponse)
DELETE = Method("/etcdserverpb.KV/DeleteRange", rpc_pb2.DeleteRangeResponse)
TXN = Method("/etcdserverpb.KV/Txn", rpc_pb2.TxnResponse)
COMPACT = Method("/etcdserverpb.KV/Compact", rpc_pb2.CompactionResponse)
GRANT = Method("/etcdserverpb.Lease/LeaseGrant", rpc_pb2.LeaseGrantResponse)
REVOKE = Method("/etcdserverpb.Lease/LeaseRevoke", rpc_pb2.LeaseRevokeResponse)
TIME_TO_LIVE = Method("/etcdserverpb.Lease/LeaseTimeToLive", rpc_pb2.LeaseTimeToLiveResponse, reads=True)
LEASES = Method("/etcdserverpb.Lease/LeaseLeases", rpc_pb2.LeaseLeasesResponse, reads=True)
HASH_KV = Method("/etcdserverpb.Maintenance/HashKV", rpc_pb2.HashKVResponse, reads=True)


@dataclass(frozen=True, slots=True)
class Unary:
    """A unary call on one of the connections. `unknown_fields` is appended to the serialised request."""

    method: Method
    message: Message
    connection: int = 0
    metadata: tuple[tuple[str, str], ...] = ()
    unknown_fields: bytes = b""


@dataclass(frozen=True, slots=True)
class KeepAlive:
    """Renews a lease on the script's keep-alive stream."""

    lease_id: int


@dataclass(frozen=True, slots=True)
class WatchCreate:
    """Creates a watcher on a stream and waits for the response."""

    stream: int
    message: rpc_pb2.WatchCreateRequest


@dataclass(frozen=True, slots=True)
class WatchCancel:
    """Cancels a watcher of a stream, if it exists."""

    stream: int
    watch_id: int


@dataclass(frozen=True, slots=True)
class WatchClose:
    """Closes a stream. The next WatchCreate for it opens a new one."""

    stream: int


@dataclass(frozen=True, slots=True)
class Settle:
    """Waits until every watcher has caught up, and records the events that each received."""


Step = Unary | KeepAlive | WatchCreate | WatchCancel | WatchClose | Settle


def describe(step: Step) -> str:
    """Describes a step in one line, for the report of a difference."""
    match step:
        case Unary():
            name = step.method.path.rsplit("/", 1)[1]
            more = f" {dict(step.metadata)}" if step.metadata else ""
            text = text_format.MessageToString(step.message, as_one_line=True)
            return f"{name} {text[:1500]}{more}{' + unknown fields' if step.unknown_fields else ''}"
        case WatchCreate():
            return f"watch on stream {step.stream}: {text_format.MessageToString(step.message, as_one_line=True)}"
        case _:
            return repr(step)
