"""Encodes the metadata (the note) that the leader attaches to each of its transactions in an ensemble's Raft log.

A transaction holds only the final values of its keys. The note adds the request that caused the transaction and the
individual changes to the tree (the steps), so that all servers apply the same steps in the same order. The server that
the client is connected to builds its reply from the note, even if the leader has died by then. A request that changes
nothing (an error, a multi of checks) has a note on an empty transaction.

Snapshots do not contain notes, so a server that installs a snapshot disconnects the clients that still wait for the
result of a write. Keeping notes in snapshots would cost an extra put and an extra delete for each forwarded write.

    note:         version u8 | member u64 | nonce u64 | number u64 | kind u8 | ANSWER or PLAN
    ANSWER:       code i32 | reply body
    PLAN:         opcode i32 | session u64 | count u32, step ... | count u32 (+1; 0: no multi), result ...
    step:         kind u8 | flags u8 | path | record
    result:       type i32 | index of its step u32 (+1; 0: none)
    path, record: length u32 | bytes

`member`, `nonce` and `number` identify a forwarded request. The number is 0 for the leader's own clients and tasks. A
step's record is the znode's value in the store's encoding. The record is omitted (FROM_STORE) if the transaction puts
the same value.

Invariant: the decoded steps change a follower's tree exactly as the original steps change the leader's tree. A property
test checks this.
"""

from collections.abc import Sequence
from struct import Struct
from struct import error as StructError
from typing import Final, final

from mypy_extensions import i64

from zkbridge.backend.interface import StoreEvent
from zkbridge.keyspace.keys import Keyspace
from zkbridge.keyspace.numbers import read_fixed, read_length
from zkbridge.keyspace.records import (
    KeyspaceError,
    decode_children,
    decode_session,
    decode_znode,
    encode_children,
    encode_session,
    encode_znode,
)
from zkbridge.plan.plan import Plan
from zkbridge.tree.changes import (
    AclSet,
    Change,
    CreatedCountSet,
    DataSet,
    SessionChanged,
    SessionClosed,
    SessionOpened,
    ZnodeChange,
    ZnodeCreated,
    ZnodeDeleted,
)

VERSION: Final = 1
ANSWER: Final = 0
PLAN: Final = 1

_NOTE_PREFIX: Final = Struct("<BQ")
_HEAD: Final = Struct("<BQQQB")
_HEAD_BYTES: Final = 26
_ANSWER: Final = Struct("<i")
_PLAN_HEAD: Final = Struct("<BQQQBiqI")
_PLAN_HEAD_BYTES: Final = 42
_STEP: Final = Struct("<BBI")
_STEP_BYTES: Final = 6
_LENGTH: Final = Struct("<I")
_NONE: Final = _LENGTH.pack(0)
_RESULT: Final = Struct("<iI")
_SESSION: Final = Struct("<q")

_DATA_SET: Final = 1
_CREATED: Final = 2
_DELETED: Final = 3
_ACL_SET: Final = 4
_COUNT_SET: Final = 5
_SESSION_OPENED: Final = 6
_SESSION_CHANGED: Final = 7
_SESSION_CLOSED: Final = 8

_WANTS_STAT: Final = 1
_FROM_STORE: Final = 2


class DecisionFormatError(Exception):
    """The metadata of a transaction in the Raft log is malformed, or was written by a later version of zkbridge."""


@final
class Origin:
    """Identifies a request that a follower forwarded to the leader.

    It holds the follower's Raft member id, a nonce that the follower chose at startup, and a sequence number.
    """

    __slots__ = ("member_id", "nonce", "number")

    def __init__(self, member_id: int, nonce: int, number: int) -> None:
        self.member_id: Final = member_id
        self.nonce: Final = nonce
        self.number: Final = number

    def __repr__(self) -> str:
        return f"Origin({self.member_id:x}, {self.nonce:x}, {self.number})"


NO_ORIGIN: Final = Origin(0, 0, 0)
"""The origin of a write that no follower forwarded, because it came from the leader's own clients or tasks."""


@final
class Answer:
    """The outcome of a request that changed nothing: an error code, or 0 and the body of the reply."""

    __slots__ = ("body", "code")

    def __init__(self, code: int, body: bytes) -> None:
        self.code: Final = code
        self.body: Final = body


@final
class Decision:
    """The leader's result for one request, decoded from the metadata of a transaction in the Raft log.

    `outcome` is an `Answer` if the request changed nothing. Otherwise it is a `Plan` with the changes to the tree and
    the results for the reply, but without etcd operations.
    """

    __slots__ = ("origin", "outcome")

    def __init__(self, origin: Origin, outcome: Plan | Answer) -> None:
        self.origin: Final = origin
        self.outcome: Final = outcome


# Encoding


def encode_answer_note(origin: Origin, answer: Answer) -> bytes:
    """Encodes the reply to a request that changed nothing, as metadata for an empty transaction in the Raft log."""
    head = _HEAD.pack(VERSION, origin.member_id, origin.nonce, origin.number, ANSWER)
    return head + _ANSWER.pack(answer.code) + answer.body


def encode_plan_note(origin: Origin, plan: Plan) -> bytes:
    """Encodes a write's changes to the tree and its results, as metadata for the write's transaction."""
    results = plan.results
    parts: list[bytes] = [
        _PLAN_HEAD.pack(
            VERSION,
            origin.member_id,
            origin.nonce,
            origin.number,
            PLAN,
            plan.opcode,
            plan.session_id,
            len(plan.changes),
        )
    ]
    for change in plan.changes:
        # A multi needs its own records: several steps may change one znode, and the store keeps only the last value.
        _encode_step(parts, change, results is None)
    if results is None:
        parts.append(_NONE)
    else:
        parts.append(_LENGTH.pack(len(results) + 1))
        index = 0
        for result_type, step in results:
            if step is None:
                parts.append(_RESULT.pack(result_type, 0))
            else:
                index += 1
                parts.append(_RESULT.pack(result_type, index))
    return b"".join(parts)


def _encode_step(parts: list[bytes], change: Change, is_single: bool) -> None:
    record = b""
    if isinstance(change, ZnodeChange):
        path = change.path.encode()
        flags = _WANTS_STAT if change.wants_stat else 0
        if isinstance(change, DataSet):
            kind = _DATA_SET
            if is_single:
                flags |= _FROM_STORE
            else:
                record = encode_znode(0, change.mtime_ms, change.version, change.data)
        elif isinstance(change, ZnodeCreated):
            kind = _CREATED
            if is_single:
                flags |= _FROM_STORE
            else:
                record = encode_znode(
                    change.ctime_ms, 0, 0, change.data, 0, change.owner, change.acl, reborn=change.reborn
                )
        elif isinstance(change, ZnodeDeleted):
            kind = _DELETED
        elif isinstance(change, AclSet):
            kind = _ACL_SET
            record = encode_znode(0, 0, 0, None, change.aversion, 0, change.acl)
        elif isinstance(change, CreatedCountSet):
            kind = _COUNT_SET
            record = encode_children(change.count, change.pzxid)
        else:
            raise AssertionError(f"no planner makes {change!r}")
    else:
        flags = 0
        if isinstance(change, SessionClosed):
            kind = _SESSION_CLOSED
            path = _SESSION.pack(change.session_id)
        elif isinstance(change, SessionOpened):
            kind = _SESSION_OPENED
            path = _SESSION.pack(change.session_id)
            record = encode_session(change.password, change.timeout_ms, change.bridge)
        elif isinstance(change, SessionChanged):
            kind = _SESSION_CHANGED
            path = _SESSION.pack(change.session_id)
            record = encode_session(change.password, change.timeout_ms, change.bridge)
        else:
            raise AssertionError(f"no planner makes {change!r}")
    parts.append(_STEP.pack(kind, flags, len(path)))
    parts.append(path)
    if record:
        parts.append(_LENGTH.pack(len(record)))
        parts.append(record)
    else:
        parts.append(_NONE)


# Decoding


def encode_note_prefix(member_id: int) -> bytes:
    """Returns the bytes with which a transaction's metadata begins if the given Raft member forwarded the request."""
    return _NOTE_PREFIX.pack(VERSION, member_id)


def decode_decision(note: bytes, events: Sequence[StoreEvent], keyspace: Keyspace, own_head: bytes) -> Decision:
    """Decodes the metadata (`note`) that the leader attached to a transaction. Raises DecisionFormatError.

    `events` are the transaction's events, which supply the values that `note` omits. `own_head` is the prefix of the
    notes for requests that this server forwarded. The fields that only a reply needs are decoded only for such notes.
    """
    try:
        version, kind = note[0], note[_HEAD_BYTES - 1]
        if version != VERSION or kind not in (ANSWER, PLAN):
            raise DecisionFormatError(f"a note of version {version} and kind {kind}, expected version {VERSION}")
        is_own = note.startswith(own_head)
        origin = NO_ORIGIN
        if is_own:
            _, member_id, nonce, number, _ = _HEAD.unpack_from(note)
            origin = Origin(member_id, nonce, number)
        if kind == ANSWER:
            code = read_fixed(note, _HEAD_BYTES, 4)
            return Decision(origin, Answer(code, note[_HEAD_BYTES + _ANSWER.size :]))
        return Decision(origin, _decode_plan(note, events, keyspace, is_own))
    except (StructError, KeyspaceError, UnicodeDecodeError, LookupError) as error:
        raise DecisionFormatError(f"a note of {len(note)} bytes that can't be read: {error!r}") from error


def _decode_plan(note: bytes, events: Sequence[StoreEvent], keyspace: Keyspace, is_own: bool) -> Plan:
    opcode = read_fixed(note, _HEAD_BYTES, 4)
    session_id = read_fixed(note, _HEAD_BYTES + 4, 8)
    offset: i64 = _PLAN_HEAD_BYTES
    changes: list[Change] = []
    for _ in range(read_length(note, offset - 4)):
        kind, flags = note[offset], note[offset + 1]
        start = offset + _STEP_BYTES
        end = start + read_length(note, offset + 2)
        name = note[start:end]
        length = read_length(note, end)
        offset = end + 4 + length
        record = note[end + 4 : offset]
        if flags & _FROM_STORE:
            record = _stored_value(events, keyspace.znode_prefix + name)
        changes.append(_decode_step(kind, name, record, is_own and flags & _WANTS_STAT != 0))
    plan = Plan(opcode, session_id, None, changes, [], [], [])
    count = read_length(note, offset)
    if count:
        plan.results = _decode_results(note, offset + 4, count - 1, changes)
    return plan


def _stored_value(events: Sequence[StoreEvent], key: bytes) -> bytes:
    """Returns the value that the transaction put for `key`. Most writes have at most two events, so a scan suffices."""
    for event in events:
        if event.is_put and event.key == key:
            return event.value
    raise KeyError(key)


def _decode_results(
    note: bytes, offset: i64, count: i64, changes: list[Change]
) -> list[tuple[int, ZnodeChange | None]]:
    results: list[tuple[int, ZnodeChange | None]] = []
    for _ in range(count):
        index = read_length(note, offset + 4)
        step = changes[index - 1] if index else None
        assert step is None or isinstance(step, ZnodeChange)
        results.append((read_fixed(note, offset, 4), step))
        offset += 8
    return results


def _decode_step(kind: int, name: bytes, record: bytes, wants_stat: bool) -> Change:
    if kind == _SESSION_CLOSED:
        return SessionClosed(_SESSION.unpack(name)[0])
    if kind in (_SESSION_OPENED, _SESSION_CHANGED):
        password, timeout_ms, bridge = decode_session(record)
        session_id = int(_SESSION.unpack(name)[0])
        if kind == _SESSION_OPENED:
            return SessionOpened(session_id, timeout_ms, password, bridge)
        return SessionChanged(session_id, timeout_ms, password, bridge)
    path = name.decode()
    if kind == _DELETED:
        return ZnodeDeleted(path)
    if kind == _COUNT_SET:
        created_count, pzxid = decode_children(record)
        return CreatedCountSet(path, created_count, pzxid)
    znode = decode_znode(record)
    if kind == _DATA_SET:
        return DataSet(path, znode.data, znode.version, znode.mtime, wants_stat)
    if kind == _CREATED:
        return ZnodeCreated(path, znode.data, znode.acl, znode.owner, znode.ctime, znode.reborn, wants_stat)
    if kind == _ACL_SET:
        return AclSet(path, znode.acl, znode.aversion, wants_stat)
    raise DecisionFormatError(f"a step of unknown kind {kind}")
