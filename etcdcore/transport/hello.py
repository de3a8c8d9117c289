"""What two members say to each other first, and who is refused.

    dialer -> PREFACE | length u32 BE | hello       a JSON object, so that a later release can say more
    dialer <- length u32 BE | answer                empty of `refusal`: what follows are frames

Invariants:
1. A hello is refused unless both sides mean the same cluster and the acceptor is whom the dialer wants.
2. Both sides have a common protocol version, the greatest that both know, or none of them speaks on.
"""

import json
from collections.abc import Container
from dataclasses import dataclass
from struct import Struct
from typing import Any, Final, final

from etcdcore.errors import DecodeError

PREFACE: Final = b"RAFT\n"
"""No method of HTTP begins so, nor does TLS."""
VERSIONS: Final = (1, 1)
"""The oldest and the newest protocol that this release speaks: it can form a cluster with releases that share one."""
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
"""It begins with etcd's words. It does not tell a stranger which names are allowed."""


@dataclass(frozen=True, slots=True)
class Hello:
    """What the member says that dials. Ids are those of etcd; `started` tells one start of a member from the next."""

    cluster_id: int
    sender: int
    target: int
    started: int
    """Nanoseconds since 1970 when the process began: of two that claim to be one member the later one is."""
    link: int
    """This connection's number among all that this start of the member has made."""
    peer_urls: tuple[str, ...]
    """Where the sender can be reached: the acceptor may not have heard of it yet."""
    purpose: str = FOR_MESSAGES
    versions: tuple[int, int] = VERSIONS


@dataclass(frozen=True, slots=True)
class Answer:
    """What the dialed member says. With a refusal, `kind` says which one it is, for programs."""

    version: int
    refusal: str = ""
    kind: str = ""
    started: int = 0
    """As in a hello, of the process that has answered."""


@final
@dataclass(frozen=True, slots=True)
class Identity:
    """Who a member is to its peers, from its start to its end."""

    cluster_id: int
    member_id: int
    started: int
    peer_urls: tuple[str, ...]


def answer_to(hello: Hello, own: Identity, removed: Container[int], connected_since: int) -> Answer:
    """`connected_since`: the start of the process that is connected as this very member now; 0 if there is none."""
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
    """Reads the object alone. Raises DecodeError."""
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
        raise DecodeError(f"a peer's hello lacks something, or has something else there: {error!r}") from error


def encode_answer(answer: Answer) -> bytes:
    fields = {"version": answer.version, "refusal": answer.refusal, "kind": answer.kind, "started": answer.started}
    return _encode(fields)


def decode_answer(data: bytes) -> Answer:
    """Reads the object alone. Raises DecodeError."""
    fields = _decode(data)
    try:
        return Answer(int(fields["version"]), str(fields["refusal"]), str(fields["kind"]), int(fields["started"]))
    except (KeyError, TypeError, ValueError) as error:
        raise DecodeError(f"a peer's answer lacks something, or has something else there: {error!r}") from error


def split_object(data: bytes) -> tuple[bytes, bytes] | None:
    """(the object, what is behind it), or None while it is not whole. Raises DecodeError for one that is too long."""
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


def _decode(data: bytes) -> dict[str, Any]:  # Any: whatever another program says
    try:
        fields = json.loads(data)
    except (ValueError, RecursionError) as error:
        raise DecodeError(f"a peer's hello is no JSON: {error}") from error
    if not isinstance(fields, dict):
        raise DecodeError(f"a peer's hello is no JSON object: {data[:80]!r}")
    return fields


def refuse_certificate(data: bytes) -> bytes:
    """Answers a connection that began with `data`. A member that is about to join asks over HTTP; others say hello."""
    if PREFACE.startswith(data[: len(PREFACE)]):
        return encode_answer(Answer(0, BAD_CERTIFICATE, CERTIFICATE))
    return f"HTTP/1.0 403 Forbidden\r\n\r\n{BAD_CERTIFICATE}\n".encode()
