"""The handshake that opens a peer connection, and the rules for refusing a connection.

    dialer -> PREFACE | length u32 BE | hello       a JSON object, so that a later release can add fields
    dialer <- length u32 BE | answer                frames follow if the answer's `refusal` is empty

Invariants:
1. A connection is refused unless the cluster ids match and the accepting member is the one that the dialer wants.
2. The two sides use the highest protocol version that both support. Without a common version the connection is refused.
"""

import json
from collections.abc import Container
from dataclasses import dataclass
from struct import Struct
from typing import Any, Final, final

from etcdcore.errors import DecodeError

PREFACE: Final = b"RAFT\n"
"""The first bytes of a peer connection. No HTTP request or TLS handshake begins with these bytes."""
VERSIONS: Final = (1, 1)
"""The oldest and the newest protocol version of this release. Releases that share a version can form a cluster."""
HELLO_BYTES_MAX: Final = 65_536
LENGTH: Final = Struct(">I")

FOR_MESSAGES: Final = "messages"
FOR_SNAPSHOT: Final = "snapshot"

REMOVED: Final = "removed"
CLUSTER: Final = "cluster"
TARGET: Final = "target"
OLDER: Final = "older"
VERSION: Final = "version"
PURPOSE: Final = "purpose"
CERTIFICATE: Final = "certificate"

BAD_CERTIFICATE: Final = (
    "remote error: tls: bad certificate: the peer does not allow the name in this member's certificate, or the "
    "certificate is revoked; see the peer's log, and its --peer-cert-allowed-cn, --peer-cert-allowed-hostname and "
    "--peer-crl-file"
)
"""The error text for a peer whose TLS certificate is not allowed.

Its first words match etcd's error for this case. It does not reveal which names are allowed.
"""


@dataclass(frozen=True, slots=True)
class Hello:
    """The handshake message that the dialing member sends first. The ids are etcd's cluster and member ids."""

    cluster_id: int
    sender: int
    target: int
    started: int
    """The sending process's start time, in nanoseconds since 1970.

    If two processes claim one member id, the process that started later is accepted.
    """
    link: int
    """The connection's sequence number among those that the sending process has opened to the target."""
    peer_urls: tuple[str, ...]
    """The sender's peer URLs, which the acceptor may not know yet."""
    purpose: str = FOR_MESSAGES
    versions: tuple[int, int] = VERSIONS


@dataclass(frozen=True, slots=True)
class Answer:
    """The accepting member's reply in the handshake.

    If the connection is refused, `refusal` is the reason as text and `kind` is the reason as a code.
    """

    version: int
    refusal: str = ""
    kind: str = ""
    started: int = 0
    """The start time of the answering process, in nanoseconds since 1970."""


@final
@dataclass(frozen=True, slots=True)
class Identity:
    """The ids, start time and peer URLs with which this process presents itself to its peers."""

    cluster_id: int
    member_id: int
    started: int
    peer_urls: tuple[str, ...]


def answer_to(hello: Hello, own: Identity, removed: Container[int], connected_since: int) -> Answer:
    """Decides whether to accept a peer's connection, and returns the reply to the peer's handshake message.

    If two processes use the same member id, the one that started earlier is refused. For that check, `connected_since`
    is the start time of the process that is already connected with the sender's id, or 0 if there is none.
    """
    version = min(hello.versions[1], VERSIONS[1])
    if version < max(hello.versions[0], VERSIONS[0]):
        return Answer(
            0,
            f"protocol versions {hello.versions[0]} to {hello.versions[1]} are spoken by {hello.sender:x} and "
            f"{VERSIONS[0]} to {VERSIONS[1]} here; upgrade the older one, a release at a time",
            VERSION,
        )
    if hello.cluster_id != own.cluster_id:
        return Answer(
            0,
            f"cluster ID mismatch: {hello.sender:x} is of cluster {hello.cluster_id:x}, {own.member_id:x} of "
            f"{own.cluster_id:x}; --initial-cluster and --initial-cluster-token must be the same on all members, or "
            "one of the two has the data directory of another cluster",
            CLUSTER,
        )
    if hello.sender in removed:
        return Answer(0, f"member {hello.sender:x} has been permanently removed and cannot rejoin", REMOVED)
    if hello.target != own.member_id or hello.sender == own.member_id:
        return Answer(
            0,
            f"member ID mismatch: {hello.sender:x} wants {hello.target:x} at a peer URL of {own.member_id:x}; "
            "see `etcdctl member list`, and `member update` for other URLs",
            TARGET,
        )
    if connected_since > hello.started:
        return Answer(
            0,
            f"an older incarnation of the member {hello.sender:x}: a later start of it is connected; stop one of them",
            OLDER,
        )
    return Answer(version, started=own.started)


def encode_hello(hello: Hello) -> bytes:
    fields: dict[str, object] = {
        "versions": hello.versions,
        "purpose": hello.purpose,
        "cluster": f"{hello.cluster_id:x}",
        "from": f"{hello.sender:x}",
        "to": f"{hello.target:x}",
        "started": hello.started,
        "link": hello.link,
        "urls": hello.peer_urls,
    }
    return PREFACE + _encode(fields)


def decode_hello(data: bytes) -> Hello:
    """Decodes a peer's handshake message from its JSON, without preface and length. Raises DecodeError."""
    fields = _decode(data)
    try:
        low, high = fields["versions"]
        return Hello(
            cluster_id=int(fields["cluster"], 16),
            sender=int(fields["from"], 16),
            target=int(fields["to"], 16),
            started=int(fields["started"]),
            link=int(fields["link"]),
            peer_urls=tuple(str(url) for url in fields["urls"]),
            purpose=str(fields["purpose"]),
            versions=(int(low), int(high)),
        )
    except (KeyError, TypeError, ValueError) as error:
        raise DecodeError(f"a peer's hello has a missing or malformed field: {error!r}") from error


def encode_answer(answer: Answer) -> bytes:
    fields = {"version": answer.version, "refusal": answer.refusal, "kind": answer.kind, "started": answer.started}
    return _encode(fields)


def decode_answer(data: bytes) -> Answer:
    """Decodes a handshake reply from its JSON, without the length prefix. Raises DecodeError."""
    fields = _decode(data)
    try:
        return Answer(int(fields["version"]), str(fields["refusal"]), str(fields["kind"]), int(fields["started"]))
    except (KeyError, TypeError, ValueError) as error:
        raise DecodeError(f"a peer's answer has a missing or malformed field: {error!r}") from error


def split_object(data: bytes) -> tuple[bytes, bytes] | None:
    """Splits `data` into one length-prefixed handshake object and the bytes that follow the object.

    Returns None if the object is incomplete. Raises DecodeError if the object is too long.
    """
    if len(data) < LENGTH.size:
        return None
    length: int = LENGTH.unpack_from(data)[0]
    if length > HELLO_BYTES_MAX:
        raise DecodeError(f"expected a hello of {HELLO_BYTES_MAX} bytes at most, got one of {length}")
    end = LENGTH.size + length
    return None if len(data) < end else (data[LENGTH.size : end], data[end:])


def _encode(fields: dict[str, object]) -> bytes:
    data = json.dumps(fields, separators=(",", ":")).encode()
    return LENGTH.pack(len(data)) + data


def _decode(data: bytes) -> dict[str, Any]:  # Any: the JSON comes from another program.
    try:
        fields = json.loads(data)
    except (ValueError, RecursionError) as error:
        raise DecodeError(f"a peer's hello is not JSON: {error}") from error
    if not isinstance(fields, dict):
        raise DecodeError(f"a peer's hello is not a JSON object: {data[:80]!r}")
    return fields


def refuse_certificate(data: bytes) -> bytes:
    """Returns the bytes that notify a client that its TLS certificate is not allowed.

    `data` is what the client has sent so far. A Raft peer gets a handshake refusal, and any other client gets HTTP 403.
    """
    if PREFACE.startswith(data[: len(PREFACE)]):
        return encode_answer(Answer(0, BAD_CERTIFICATE, CERTIFICATE))
    return f"HTTP/1.0 403 Forbidden\r\n\r\n{BAD_CERTIFICATE}\n".encode()
