"""Metrics of gRPC calls by method, under the names of etcd's gRPC middleware.

As in etcd, a unary call counts as one received message when it starts. It counts as one sent message when it ends, even
if it failed.
"""

from collections.abc import Iterator
from typing import Final

from google.protobuf.descriptor import MethodDescriptor

from etcdcore.pb.files import FILES
from etcdcore.prometheus import Family, Labels, Value, counter, histogram, labelled
from etcdcore.rpc.calls import MethodTable
from etcdcore.rpc.status import CODE_NAMES, code_name
from etcdcore.statistics import HANDLING_BOUNDS_S, Histogram


def grpc_families(table: MethodTable) -> Iterator[Family]:
    yield counter(
        "etcd_network_client_grpc_received_bytes_total",
        "Bytes of gRPC messages that clients sent to this member.",
        table.received_bytes,
    )
    yield counter(
        "etcd_network_client_grpc_sent_bytes_total",
        "Bytes of gRPC messages that this member sent to clients.",
        table.sent_bytes,
    )
    paths = sorted(table.methods)
    yield labelled(
        "grpc_server_started_total",
        "counter",
        "Calls that began, by method.",
        [(_labels(path), table.started.get(path, 0)) for path in paths],
    )
    if table.handling_s is not None:
        # A method that was never called has no histogram yet, and shows an empty one.
        unused = Histogram(HANDLING_BOUNDS_S)
        yield histogram(
            "grpc_server_handling_seconds",
            "Seconds from the start of a call to its end, by method.",
            [(_labels(path), table.handling_s.get(path, unused)) for path in paths],
        )
    yield labelled(
        "grpc_server_handled_total",
        "counter",
        "Calls that ended, by method and status code.",
        _handled(table, paths),
    )
    ended: dict[str, int] = {}
    for (path, _), count in table.handled.items():
        ended[path] = ended.get(path, 0) + count
    received: list[tuple[Labels, Value]] = []
    sent: list[tuple[Labels, Value]] = []
    for path in paths:
        stream = table.streams.get(path)
        counted = (table.started.get(path, 0), ended.get(path, 0))
        if stream is not None:
            counted = (stream.received_count, stream.sent_count)
        received.append((_labels(path), counted[0]))
        sent.append((_labels(path), counted[1]))
    yield labelled(
        "grpc_server_msg_received_total",
        "counter",
        "Request messages, by method. A unary call counts as one.",
        received,
    )
    yield labelled(
        "grpc_server_msg_sent_total",
        "counter",
        "Response messages, by method. A unary call counts as one, even if it failed.",
        sent,
    )


def is_stream(path: str) -> bool:
    """Returns True if the gRPC method streams in either direction. An unknown method counts as unary."""
    return _KINDS.get(path, "unary") != "unary"


def _handled(table: MethodTable, paths: list[str]) -> list[tuple[Labels, Value]]:
    """Returns the number of finished calls for every gRPC method and status code, as Prometheus samples.

    Counts of zero are included, so that a rate query gives 0 instead of no result.
    """
    samples: list[tuple[Labels, Value]] = []
    known = frozenset(range(len(CODE_NAMES)))
    for path in paths:
        labels = _labels(path)
        counts = {code: count for (of, code), count in table.handled.items() if of == path}
        for code in sorted(known | counts.keys()):
            samples.append(({"grpc_code": code_name(code), **labels}, counts.get(code, 0)))
    return samples


def _kinds() -> dict[str, str]:
    return {
        f"/{service.full_name}/{method.name}": _kind(method)
        for file in FILES
        for service in file.services_by_name.values()
        for method in service.methods
    }


def _kind(method: MethodDescriptor) -> str:
    if method.client_streaming:
        return "bidi_stream" if method.server_streaming else "client_stream"
    return "server_stream" if method.server_streaming else "unary"


_KINDS: Final = _kinds()


def _labels(path: str) -> dict[str, str]:
    service, _, method = path[1:].partition("/")
    return {"grpc_method": method, "grpc_service": service, "grpc_type": _KINDS.get(path, "unary")}
