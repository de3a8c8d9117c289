"""An asyncio etcd client that works with an in-process server or with any etcd over gRPC.

Start with `client`, which has the calls. `requests` builds the request messages, and `watch`, `lease`, `concurrency`
and `admin` implement groups of calls. `caller` retries calls and renews auth tokens. It sends them through one of three
channels (`rpc.channel`): `rpc.local` (in-process), `remote` (grpcio) or `h2` (our own, cheaper HTTP/2 client).
Responses are etcd's protobuf messages.

The package imports `rpc`, `http2`, `tls` and `pb`, never a member or a server. grpcio loads on first use of `connect`.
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
