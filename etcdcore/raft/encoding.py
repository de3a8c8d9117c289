"""The binary encoding of Raft's log records and peer messages.

Invariants:
1. `decode_x(encode_x(value)) == value`. `Entry.payload`, an in-memory cache, is not encoded.
2. Decoding malformed input raises only DecodeError, and allocates no more memory than the size of the input.
3. All integers are big-endian and unsigned. Member ids, indexes and terms take 8 bytes. Lengths and counts take 4.
"""

import struct
from typing import Final, final

from etcdcore.errors import DecodeError
from etcdcore.raft.messages import (
    CHANGE_ADD_LEARNER,
    ENTRY_CONF_CHANGE,
    MSG_APPEND,
    MSG_CALL_RESPONSE,
    TRANSITION_JOINT_EXPLICIT,
    ConfChange,
    ConfChangeV2,
    ConfState,
    Entry,
    HardState,
    Message,
    Snapshot,
    SnapshotMeta,
)
from etcdcore.types import LogIndex, MemberId, Term

_ENTRY: Final = struct.Struct(">QQBI")
_HARD_STATE: Final = struct.Struct(">QQQ")
_U64: Final = struct.Struct(">Q")
_U32: Final = struct.Struct(">I")
_POSITION: Final = struct.Struct(">QQ")
_CONF_CHANGE_HEAD: Final = struct.Struct(">BI")
_CONF_CHANGE: Final = struct.Struct(">BQ")
_MESSAGE: Final = struct.Struct(">BBQQQQQQQII")

ENTRY_HEADER_BYTES: Final = 21
"""The size of an encoded entry without its data."""

_FLAG_REJECT: Final = 1
_FLAG_FORCE: Final = 2
_FLAG_SNAPSHOT: Final = 4


def encode_entry(entry: Entry) -> bytes:
    """Encodes a log entry as: index u64 | term u64 | kind u8 | length u32 | data."""
    return _ENTRY.pack(entry.index, entry.term, entry.kind, len(entry.data)) + entry.data


def encode_hard_state(state: HardState) -> bytes:
    """Encodes a hard state as: term u64 | vote u64 | commit u64."""
    return _HARD_STATE.pack(state.term, state.vote, state.commit)


def encode_conf_state(state: ConfState) -> bytes:
    """Encodes a configuration as: auto_leave u8 | voters | learners | voters_outgoing | learners_next.

    Each of the four lists is a u32 count, followed by that many u64 member ids.
    """
    return (
        (b"\x01" if state.auto_leave else b"\x00")
        + _encode_ids(state.voters)
        + _encode_ids(state.learners)
        + _encode_ids(state.voters_outgoing)
        + _encode_ids(state.learners_next)
    )


def encode_conf_change(change: ConfChangeV2) -> bytes:
    """Encodes a membership change.

    Layout: transition u8 | count u32 | changes (kind u8, member id u64) | length u32 | context.
    """
    parts = [_CONF_CHANGE_HEAD.pack(change.transition, len(change.changes))]
    for single in change.changes:
        parts.append(_CONF_CHANGE.pack(single.kind, single.member_id))
    parts.append(_U32.pack(len(change.context)))
    parts.append(change.context)
    return b"".join(parts)


def encode_snapshot_meta(meta: SnapshotMeta) -> bytes:
    """Encodes a snapshot's metadata as: index u64 | term u64 | conf state."""
    return _POSITION.pack(meta.index, meta.term) + encode_conf_state(meta.conf_state)


def encode_snapshot(snapshot: Snapshot) -> bytes:
    """Encodes a snapshot as: snapshot meta | length u32 | data."""
    return encode_snapshot_meta(snapshot.meta) + _U32.pack(len(snapshot.data)) + snapshot.data


def encode_message(message: Message) -> bytes:
    """Encodes a Raft message.

    Layout: kind u8 | flags u8 | target, sender, term, log_term, index, commit, reject_hint u64 | context length u32 |
    entry count u32 | context | entries | snapshot (only if its flag is set).
    """
    head = encode_message_head(message)
    snapshot = b"" if message.snapshot is None else encode_snapshot(message.snapshot)
    return head + encode_entries(message.entries) + snapshot


def encode_message_head(message: Message) -> bytes:
    """Encodes the part of a message that precedes its entries.

    The entries are encoded separately, so that messages to several members can share those bytes.
    """
    flags = 0
    if message.reject:
        flags |= _FLAG_REJECT
    if message.force:
        flags |= _FLAG_FORCE
    if message.snapshot is not None:
        flags |= _FLAG_SNAPSHOT
    head = _MESSAGE.pack(
        message.kind,
        flags,
        message.target,
        message.sender,
        message.term,
        message.log_term,
        message.index,
        message.commit,
        message.reject_hint,
        len(message.context),
        len(message.entries),
    )
    return head + message.context


def encode_entries(entries: list[Entry]) -> bytes:
    """Concatenates the entries, each in the layout of `encode_entry`."""
    parts: list[bytes] = []
    for entry in entries:
        parts.append(_ENTRY.pack(entry.index, entry.term, entry.kind, len(entry.data)))
        parts.append(entry.data)
    return b"".join(parts)


def decode_entry(data: bytes) -> Entry:
    """Decodes exactly one entry. Raises DecodeError."""
    reader = _Reader(data)
    entry = reader.take_entry()
    reader.check_end()
    return entry


def decode_hard_state(data: bytes) -> HardState:
    """Decodes exactly one hard state. Raises DecodeError."""
    reader = _Reader(data)
    state = HardState(Term(reader.take_u64()), MemberId(reader.take_u64()), LogIndex(reader.take_u64()))
    reader.check_end()
    return state


def decode_conf_state(data: bytes) -> ConfState:
    """Decodes exactly one conf state. Raises DecodeError."""
    reader = _Reader(data)
    state = reader.take_conf_state()
    reader.check_end()
    return state


def decode_conf_change(data: bytes) -> ConfChangeV2:
    """Decodes exactly one membership change, or raises DecodeError. Empty input gives an empty ConfChangeV2."""
    if not data:
        return ConfChangeV2()
    reader = _Reader(data)
    transition = reader.take_u8()
    if transition > TRANSITION_JOINT_EXPLICIT:
        raise DecodeError(f"unknown transition {transition} in a conf change")
    changes: list[ConfChange] = []
    for _ in range(reader.take_count(_CONF_CHANGE.size)):
        kind = reader.take_u8()
        if kind > CHANGE_ADD_LEARNER:
            raise DecodeError(f"unknown kind {kind} in a conf change")
        changes.append(ConfChange(kind, MemberId(reader.take_u64())))
    context = reader.take_bytes(reader.take_u32())
    reader.check_end()
    return ConfChangeV2(tuple(changes), transition, context)


def decode_snapshot_meta(data: bytes) -> SnapshotMeta:
    """Decodes the metadata of exactly one snapshot. Raises DecodeError."""
    reader = _Reader(data)
    meta = reader.take_snapshot_meta()
    reader.check_end()
    return meta


def decode_snapshot(data: bytes) -> Snapshot:
    """Decodes exactly one snapshot. Raises DecodeError."""
    reader = _Reader(data)
    snapshot = reader.take_snapshot()
    reader.check_end()
    return snapshot


def decode_message(data: bytes) -> Message:
    """Decodes exactly one message. Raises DecodeError."""
    if len(data) < _MESSAGE.size:
        raise DecodeError(f"expected a message of {_MESSAGE.size} bytes at least, there are {len(data)}")
    head: tuple[int, int, int, int, int, int, int, int, int, int, int] = _MESSAGE.unpack_from(data)
    kind, flags, target, sender, term, log_term, index, commit, reject_hint, context_length, entry_count = head
    if kind < MSG_APPEND or kind > MSG_CALL_RESPONSE:
        raise DecodeError(f"unknown message kind {kind}")
    if flags > (_FLAG_REJECT | _FLAG_FORCE | _FLAG_SNAPSHOT):
        raise DecodeError(f"unknown message flags {flags:#x}")
    reader = _Reader(data, _MESSAGE.size)
    context = reader.take_bytes(context_length)
    reader.check_available(entry_count * ENTRY_HEADER_BYTES)
    entries: list[Entry] = []
    for position in range(entry_count):
        entry = reader.take_entry()
        if entry.index != index + 1 + position:
            raise DecodeError(f"expected entry {index + 1 + position} in a message, got {entry.index}")
        entries.append(entry)
    snapshot = reader.take_snapshot() if flags & _FLAG_SNAPSHOT else None
    reader.check_end()
    return Message(
        kind,
        MemberId(target),
        MemberId(sender),
        Term(term),
        LogIndex(index),
        Term(log_term),
        LogIndex(commit),
        entries,
        (flags & _FLAG_REJECT) != 0,
        LogIndex(reject_hint),
        (flags & _FLAG_FORCE) != 0,
        context,
        snapshot,
    )


def _encode_ids(ids: tuple[MemberId, ...]) -> bytes:
    parts = [_U32.pack(len(ids))]
    for member_id in ids:
        parts.append(_U64.pack(member_id))
    return b"".join(parts)


@final
class _Reader:
    """A cursor over bytes that raises DecodeError instead of reading past their end."""

    __slots__ = ("_data", "_position")

    def __init__(self, data: bytes, position: int = 0) -> None:
        self._data: Final = data
        self._position = position

    def check_available(self, length: int) -> None:
        if self._position + length > len(self._data):
            raise DecodeError(f"expected {length} bytes at {self._position}, the end is at {len(self._data)}")

    def check_end(self) -> None:
        if self._position != len(self._data):
            raise DecodeError(f"expected the end at {self._position}, there are {len(self._data)} bytes")

    def take_u8(self) -> int:
        self.check_available(1)
        value = self._data[self._position]
        self._position += 1
        return value

    def take_u32(self) -> int:
        self.check_available(4)
        value: int = _U32.unpack_from(self._data, self._position)[0]
        self._position += 4
        return value

    def take_u64(self) -> int:
        self.check_available(8)
        value: int = _U64.unpack_from(self._data, self._position)[0]
        self._position += 8
        return value

    def take_bytes(self, length: int) -> bytes:
        self.check_available(length)
        start = self._position
        self._position = start + length
        return self._data[start : start + length]

    def take_count(self, item_bytes: int) -> int:
        """Reads the length of a list, and checks that enough input remains for that many items of `item_bytes` each.

        A corrupt length thus cannot make the caller loop for long.
        """
        count = self.take_u32()
        self.check_available(count * item_bytes)
        return count

    def take_entry(self) -> Entry:
        self.check_available(ENTRY_HEADER_BYTES)
        head: tuple[int, int, int, int] = _ENTRY.unpack_from(self._data, self._position)
        index, term, kind, length = head
        if kind > ENTRY_CONF_CHANGE:
            raise DecodeError(f"unknown entry kind {kind} at {self._position}")
        self._position += ENTRY_HEADER_BYTES
        return Entry(LogIndex(index), Term(term), kind, self.take_bytes(length))

    def take_conf_state(self) -> ConfState:
        auto_leave = self.take_u8()
        if auto_leave > 1:
            raise DecodeError(f"expected 0 or 1 in a conf state, got {auto_leave}")
        voters = self._take_ids()
        learners = self._take_ids()
        voters_outgoing = self._take_ids()
        learners_next = self._take_ids()
        return ConfState(voters, learners, voters_outgoing, learners_next, auto_leave == 1)

    def take_snapshot_meta(self) -> SnapshotMeta:
        index = LogIndex(self.take_u64())
        term = Term(self.take_u64())
        return SnapshotMeta(index, term, self.take_conf_state())

    def take_snapshot(self) -> Snapshot:
        meta = self.take_snapshot_meta()
        return Snapshot(meta, self.take_bytes(self.take_u32()))

    def _take_ids(self) -> tuple[MemberId, ...]:
        ids: list[MemberId] = []
        for _ in range(self.take_count(8)):
            ids.append(MemberId(self.take_u64()))
        return tuple(ids)
