"""Sends malformed protobuf messages to every method. Both servers must report the same error for the same bytes.

etcd 3.6 is stricter than the protobuf libraries: it refuses a known field that has the wrong wire type.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from random import Random
from typing import Final

import grpc
import pytest
from google.protobuf.descriptor import Descriptor, FieldDescriptor, MethodDescriptor

from etcdcore.pb.files import FILES
from etcdcore.varint import encode_varint
from integration.peers.etcd import EtcdServer, OurEtcd, RealEtcd

SEED = 11
RANDOM_BODIES = 20
ANSWER_TIMEOUT_S = 0.2
"""How long to wait for a parse error. The wait is short, because a well-formed Lock, Campaign or Watch may block."""
RETRY_TIMEOUT_S = 10
"""The longer timeout with which a request is repeated if the two servers seemed to answer it differently."""
WELL_FORMED_MAX = 8
"""The number of well-formed requests that etcdcore gets for each method. It is small because some of them block."""
MALFORMED = ("grpc: error unmarshalling request: ", "grpc: failed to unmarshal the received message: ")
ETCD_ERROR_PREFIX = "etcdserver: "
"""The prefix of etcd's own UNAVAILABLE errors. Any other text is grpcio's report of a broken connection."""
NO_UTF8 = "string field contains invalid UTF-8"
"""The error text of etcdcore and of etcd 3.7 for a string with invalid UTF-8. etcd 3.6 accepts such strings."""
SERVICES = (
    "etcdserverpb.KV",
    "etcdserverpb.Watch",
    "etcdserverpb.Lease",
    "etcdserverpb.Cluster",
    "etcdserverpb.Maintenance",
    "etcdserverpb.Auth",
    "v3lockpb.Lock",
    "v3electionpb.Election",
)
METHODS = [
    method
    for file in FILES
    for service in file.services_by_name.values()
    if service.full_name in SERVICES
    for method in service.methods
    if method.name != "RangeStream"  # etcd 3.7 added this method.
]
# Well-formed requests to these methods would affect the other tests.
DISRUPTIVE = ("AuthEnable", "Snapshot", "Defragment", "MoveLeader", "Downgrade")


@pytest.fixture(scope="module")
def both(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[EtcdServer, EtcdServer]]:
    folder: Path = tmp_path_factory.mktemp("malformed")
    with OurEtcd(folder / "ours") as ours, RealEtcd(folder / "real") as real:
        yield ours, real


def _field(number: int, wire_type: int, body: bytes) -> bytes:
    return encode_varint(number << 3 | wire_type) + body


BODIES_BY_WIRE_TYPE = {
    0: b"\x05",
    1: b"12345678",
    2: b"\x02ab",
    3: b"",
    4: b"",
    5: b"1234",
    6: b"\x01",
    7: b"\x01",
}
ODD_BODIES = (
    b"\x08",
    b"\x08\x80",
    b"\x0a\x05abc",
    b"\x0a" + b"\xff" * 9 + b"\x01",
    b"\x0a" + b"\x80" * 9 + b"\x01",
    b"\x0a" + b"\x80" * 10 + b"\x01",
    b"\x80" * 10 + b"\x01",
    b"\x00",
    b"\x00\x01",
    b"\x04",
    b"\x0b",
    b"\x0b\x0c",
    b"\xf8\xff\xff\xff\xff\x07\x01",
    b"\xa3\x06\x08\x01\xa4\x06",
    b"\xa3\x06\xa3\x06\x0d1234\xa4\x06\xa4\x06",
    b"\xa3\x06\x08\x01",
    b"\xa1\x06123",
    b"\xa5\x06123",
    b"\xa6\x06\x01",
    b"\xa7\x06\x01",
    b"\xa2\x06\x05abc",
    b"\xa2\x06" + b"\xff" * 9 + b"\x01",
    b"\xa0\x06" + b"\x80" * 9 + b"\x01",
    b"\xa0\x06" + b"\x80" * 10 + b"\x01",
)


def _bodies(kind: Descriptor, depth: int = 0) -> Iterator[bytes]:
    """Yields an encoded message for each combination of a field and a protobuf wire type, including nested fields."""
    for field in kind.fields:
        for wire_type, body in BODIES_BY_WIRE_TYPE.items():
            yield _field(field.number, wire_type, body)
        if field.type in (FieldDescriptor.TYPE_INT64, FieldDescriptor.TYPE_ENUM):
            yield _field(field.number, 0, b"\x80" * 9 + b"\x01")
            yield _field(field.number, 0, b"\x80" * 10 + b"\x01")
            yield _field(field.number, 2, b"\x01\x80")
        if field.message_type is not None and depth < 2:
            for body in _bodies(field.message_type, depth + 1):
                yield _field(field.number, 2, encode_varint(len(body)) + body)


def _random_bodies(kind: Descriptor, rng: Random) -> Iterator[bytes]:
    numbers = [field.number for field in kind.fields] or [1]
    for _ in range(RANDOM_BODIES):
        body = b""
        for _ in range(rng.randint(1, 3)):
            wire_type = rng.choice((0, 0, 1, 2, 2, 2, 3, 4, 5))
            value = rng.choice((b"", b"\x00", b"\x01a", rng.randbytes(3)))
            body += _field(rng.choice([*numbers, 99]), wire_type, value)
        yield body


class Unanswered(Exception):
    """The connection broke or was refused, so it is unknown whether the request is well formed."""


def _parse_error(
    channel: grpc.Channel, method: MethodDescriptor, body: bytes, timeout_s: float = ANSWER_TIMEOUT_S
) -> str:
    """Returns the status code and text for a malformed request, and "" for a well-formed one. Raises Unanswered."""
    path = f"/{method.containing_service.full_name}/{method.name}"
    try:
        if method.client_streaming:
            next(channel.stream_stream(path)(iter([body]), timeout=timeout_s), None)
        elif method.server_streaming:
            next(channel.unary_stream(path)(body, timeout=timeout_s), None)
        else:
            channel.unary_unary(path)(body, timeout=timeout_s)
    except grpc.RpcError as error:
        text = str(error.details())
        if text.startswith(MALFORMED):
            return f"{error.code().name} {text}"
        if error.code() is grpc.StatusCode.UNAVAILABLE and not text.startswith(ETCD_ERROR_PREFIX):
            raise Unanswered(text) from error
    return ""


class Reference:
    """The real etcd, restarted whenever it crashes. An alarm with an unknown action makes etcd 3.6.16 panic."""

    def __init__(self, server: EtcdServer) -> None:
        self._server: Final = server
        self._channel = server.channel()

    def parse_error(self, method: MethodDescriptor, body: bytes, timeout_s: float = ANSWER_TIMEOUT_S) -> str:
        """Like `_parse_error`, but restarts a crashed server and repeats the request."""
        for _ in range(2):
            try:
                return _parse_error(self._channel, method, body, timeout_s)
            except Unanswered:
                self.close()
                # A crashing server closes its connections before its process exits.
                self._server.kill()
                self._server.start()
                self._channel = self._server.channel()
        return ""  # This request crashed the restarted server too, so the server parsed it.

    def close(self) -> None:
        self._channel.close()


@pytest.mark.parametrize("method", METHODS, ids=lambda method: f"{method.containing_service.name}-{method.name}")
def test_both_servers_refuse_malformed_messages_alike(
    method: MethodDescriptor, both: tuple[EtcdServer, EtcdServer]
) -> None:
    kind = method.input_type
    rng = Random(f"{SEED} {method.full_name}")
    bodies = dict.fromkeys([*ODD_BODIES, *_bodies(kind), *_random_bodies(kind, rng)])
    found: dict[bytes, tuple[str, str]] = {}
    with both[0].channel() as ours, closing(Reference(both[1])) as reference:
        well_formed_count = 0
        for body in bodies:
            expected = reference.parse_error(method, body)
            if not expected:
                well_formed_count += 1
                if method.name in DISRUPTIVE or well_formed_count > WELL_FORMED_MAX:
                    continue
            got = _parse_error(ours, method, body)
            if got != expected:
                expected = reference.parse_error(method, body, RETRY_TIMEOUT_S)
                got = _parse_error(ours, method, body, RETRY_TIMEOUT_S)
            if got != expected and not (expected == "" and got.endswith(NO_UTF8)):
                found[body] = (got, expected)
    assert found == {}
