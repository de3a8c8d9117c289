"""An asyncio etcd client that works with an in-process server or with any etcd over gRPC.

- `client`: the `Client` class, whose methods return etcd's protobuf messages. Start reading here.
- `requests`: builders for the request messages.
- `watch`, `lease`, `concurrency`, `admin`: watches, leases, locks and elections, and administration.
- `caller`: retries and auth token renewal.
- `remote`: the transport that uses grpcio. grpcio is imported on the first call of `connect`.
- `h2`: our own HTTP/2 transport, which needs less CPU than grpcio.

The transports implement the interface in `rpc.channel`. The in-process transport is in `rpc.local`.
The package imports `rpc`, `http2`, `tls` and `pb`, but no code of the Raft member or the server.
"""

from typing import TYPE_CHECKING

from etcdcore.client import admin, concurrency, errors, requests
from etcdcore.client.certificates import ClientTls
from etcdcore.client.client import Client
from etcdcore.client.concurrency import Election
from etcdcore.client.errors import LeaseLost, WatchCompacted
from etcdcore.client.h2.channel import connect_http2
from etcdcore.client.h2.probe import EndpointCheck, Probe
from etcdcore.client.lease import KeptLease
from etcdcore.client.watch import Watch
from etcdcore.pb.kv_pb2 import Event, KeyValue
from etcdcore.rpc.status import EtcdError

if TYPE_CHECKING:
    from etcdcore.client.remote import connect

__all__ = [
    "Client",
    "ClientTls",
    "Election",
    "EndpointCheck",
    "EtcdError",
    "Event",
    "KeptLease",
    "KeyValue",
    "LeaseLost",
    "Probe",
    "Watch",
    "WatchCompacted",
    "admin",
    "concurrency",
    "connect",
    "connect_http2",
    "errors",
    "requests",
]


def __getattr__(name: str) -> object:
    if name == "connect":
        from etcdcore.client.remote import connect

        return connect
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
