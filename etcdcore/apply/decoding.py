"""Decodes the commands of a log entry. Any invalid data raises CommandFormatError. `layout` defines the format.

Followers decode every write, so speed matters. The lengths and counts in puts and transactions are therefore read byte
by byte, which is several times cheaper than `struct.unpack`.
"""

from struct import error as StructError
from typing import Final, final

from mypy_extensions import i64

from etcdcore.apply.admin_commands import ADMIN, decode_admin
from etcdcore.apply.commands import (
    AsUser,
    Command,
    Compaction,
    Compare,
    DeleteRange,
    LeaseGrant,
    LeaseRevoke,
    Op,
    Put,
    Range,
    Txn,
)
from etcdcore.apply.layout import (
    AS_USER,
    AS_USER_HEAD,
    BATCH_VERSION,
    COMPACTION,
    COMPACTION_BODY,
    COMPARE_HEAD,
    COMPARE_HEAD_BYTES,
    COMPARE_LENGTHS_AT,
    COUNT_ONLY,
    DELETE_HEAD,
    DELETE_RANGE,
    GRANT_BODY,
    HEAD,
    IGNORE_LEASE,
    IGNORE_VALUE,
    KEYS_ONLY,
    LEASE_GRANT,
    LEASE_REVOKE,
    NOTE_HEAD_BYTES,
    NOTED_TXN,
    PREV_KV,
    PUT,
    PUT_HEAD,
    PUT_HEAD_BYTES,
    PUT_KEY_LENGTH_AT,
    PUT_VALUE_LENGTH_AT,
    RANGE,
    RANGE_HEAD,
    REVOKE_BODY,
    SERIALIZABLE,
    STAMPED_HEAD,
    STAMPED_VERSION,
    TXN,
    TXN_HEAD_BYTES,
)
from etcdcore.errors import CommandFormatError

TXN_DEPTH_MAX: Final = 130
"""The maximum nesting depth of transactions that the decoder accepts.

A valid transaction is never this deep: it may have 128 operations, and each nested transaction counts as one.
"""
GUARDS_BYTES_MAX: Final = 1 << 20
"""The size limit of the cache of decoded transaction compares. A full cache is cleared.

zkbridge uses one list of compares for each ZooKeeper session, and this size is enough for ten thousand sessions.
"""


@final
class BatchDecoder:
    """Decodes the commands in log entries, with a cache for the parts that repeat.

    zkbridge repeats the same compares and the same failure branch in many transactions. Those parts are decoded once,
    and later transactions share the decoded objects.
    """

    __slots__ = ("_compares", "_failure", "_failure_bytes", "_guards", "_guards_bytes")

    def __init__(self) -> None:
        self._guards: Final[dict[bytes, tuple[Compare, ...]]] = {}
        """Maps the encoded compare list of a transaction to its decoded compares."""
        self._guards_bytes = 0
        self._compares: Final[dict[bytes, Compare]] = {}
        """Maps one encoded compare to its decoded form, so that different compare lists share their common compares."""
        self._failure: tuple[Op, ...] = ()
        self._failure_bytes = b""

    def decode(self, data: bytes) -> list[Command]:
        """Returns the commands of one log entry. Raises CommandFormatError unless the data is exactly one batch."""
        try:
            version, count = HEAD.unpack_from(data, 0)
            offset = HEAD.size
            if version == STAMPED_VERSION:
                count = STAMPED_HEAD.unpack_from(data, 0)[4]
                offset = STAMPED_HEAD.size
            elif version != BATCH_VERSION:
                raise CommandFormatError(f"batch of commands has version {version}, expected at most {STAMPED_VERSION}")
            commands: list[Command] = []
            command: Command
            for _ in range(count):
                kind = data[offset]
                if kind in (TXN, NOTED_TXN):
                    command, offset = self._decode_txn(data, offset)
                else:
                    command, offset = decode_command(data, offset)
                commands.append(command)
        except (StructError, IndexError) as error:
            raise CommandFormatError(f"batch of commands ends early: {error}") from error
        if offset != len(data):
            raise CommandFormatError(f"batch of {len(data)} bytes ends after {offset}")
        return commands

    def _decode_txn(self, data: bytes, offset: int) -> tuple[Txn, int]:
        """Decodes a top-level transaction through the caches, and returns it with the offset after it."""
        note = b""
        if data[offset] == NOTED_TXN:
            note, offset = _decode_note(data, offset)
        compare_count, success_count, failure_count = _txn_counts(data, offset)
        compares, offset = self._take_compares(data, offset + TXN_HEAD_BYTES, compare_count)
        success: list[Op] = []
        for _ in range(success_count):
            op, offset = _decode_op(data, offset, 1)
            success.append(op)
        offset = self._take_failure(data, offset, failure_count)
        return Txn(compares, success, self._failure, note), offset

    def _take_compares(self, data: bytes, offset: int, count: int) -> tuple[tuple[Compare, ...], int]:
        end = offset
        for _ in range(count):
            end = _end_of_compare(data, end)
        encoded = data[offset:end]
        known = self._guards.get(encoded)
        if known is not None:
            return known, end
        if self._guards_bytes >= GUARDS_BYTES_MAX:
            self._guards.clear()
            self._compares.clear()
            self._guards_bytes = 0
        self._guards_bytes += len(encoded)
        compares: list[Compare] = []
        while offset < end:
            compare_end = _end_of_compare(data, offset)
            compare_bytes = data[offset:compare_end]
            compare = self._compares.get(compare_bytes)
            if compare is None:
                compare = self._compares[compare_bytes] = _decode_compare(data, offset)[0]
            compares.append(compare)
            offset = compare_end
        found = self._guards[encoded] = tuple(compares)
        return found, end

    def _take_failure(self, data: bytes, offset: int, count: int) -> int:
        """Decodes a transaction's failure branch and stores its operations in `self._failure`.

        If the previous transaction had the same failure branch, the stored operations are reused. Returns the offset
        after the branch.
        """
        end = offset + len(self._failure_bytes)
        if count == len(self._failure) and data[offset:end] == self._failure_bytes:
            return end
        start = offset
        failure: list[Op] = []
        for _ in range(count):
            op, offset = _decode_op(data, offset, 1)
            failure.append(op)
        self._failure = tuple(failure)
        self._failure_bytes = data[start:offset]
        return offset


def decode_batch(data: bytes) -> list[Command]:
    """Returns the commands of one log entry, using a new `BatchDecoder`. Raises CommandFormatError."""
    return BatchDecoder().decode(data)


def decode_command(data: bytes, offset: int) -> tuple[Command, int]:
    """Returns the command at `offset` and its end offset. Raises CommandFormatError, struct.error or IndexError."""
    kind = data[offset]
    if kind == COMPACTION:
        _, revision, physical = COMPACTION_BODY.unpack_from(data, offset)
        return Compaction(revision, physical != 0), offset + COMPACTION_BODY.size
    if kind == LEASE_GRANT:
        _, lease_id, ttl_s = GRANT_BODY.unpack_from(data, offset)
        return LeaseGrant(lease_id, ttl_s), offset + GRANT_BODY.size
    if kind == LEASE_REVOKE:
        _, lease_id = REVOKE_BODY.unpack_from(data, offset)
        return LeaseRevoke(lease_id), offset + REVOKE_BODY.size
    if kind == ADMIN:
        return decode_admin(data, offset)
    if kind == AS_USER:
        return _decode_as_user(data, offset)
    return _decode_op(data, offset, 0)


def _decode_as_user(data: bytes, offset: int) -> tuple[AsUser, int]:
    _, auth_revision, name_length = AS_USER_HEAD.unpack_from(data, offset)
    start = offset + AS_USER_HEAD.size
    end = _check_end(data, start + name_length)
    try:
        name = data[start:end].decode()
    except UnicodeDecodeError as error:
        raise CommandFormatError(f"a user name is not valid UTF-8: {data[start:end]!r}") from error
    if data[end] == AS_USER:  # Checked before recursing, or a long chain would overflow the stack.
        raise CommandFormatError("a command is wrapped for two users")
    command, after = decode_command(data, end)
    assert not isinstance(command, AsUser)
    return AsUser(name, auth_revision, command), after


def _decode_op(data: bytes, offset: int, depth: int) -> tuple[Op, int]:
    kind = data[offset]
    if kind == PUT:
        return _decode_put(data, offset)
    if kind == TXN:
        return _decode_txn(data, offset, depth, b"")
    if kind == NOTED_TXN:
        note, end = _decode_note(data, offset)
        return _decode_txn(data, end, depth, note)
    if kind == DELETE_RANGE:
        _, flags, key_length, range_end_length = DELETE_HEAD.unpack_from(data, offset)
        start = offset + DELETE_HEAD.size
        middle = start + key_length
        end = _check_end(data, middle + range_end_length)
        return DeleteRange(data[start:middle], data[middle:end], flags & PREV_KV != 0), end
    if kind == RANGE:
        return _decode_range(data, offset)
    raise CommandFormatError(f"unknown kind of command {kind} at byte {offset}")


def _decode_put(data: bytes, offset: int) -> tuple[Put, int]:
    start = offset + PUT_HEAD_BYTES
    middle = start + _u32(data, offset + PUT_KEY_LENGTH_AT)
    end = _check_end(data, middle + _u32(data, offset + PUT_VALUE_LENGTH_AT))
    key = data[start:middle]
    value = data[middle:end]
    if data[offset + 1] == 0 and _u32(data, offset + 2) == 0 and _u32(data, offset + 6) == 0:
        return Put(key, value), end
    _, flags, lease, _, _ = PUT_HEAD.unpack_from(data, offset)
    put = Put(key, value, lease, flags & PREV_KV != 0, flags & IGNORE_VALUE != 0, flags & IGNORE_LEASE != 0)
    return put, end


def _decode_note(data: bytes, offset: int) -> tuple[bytes, int]:
    start = offset + NOTE_HEAD_BYTES
    end = _check_end(data, start + _u32(data, offset + 1))
    if data[end] != TXN:
        raise CommandFormatError(f"a note at byte {offset} without a transaction")
    return data[start:end], end


def _decode_txn(data: bytes, offset: int, depth: int, note: bytes) -> tuple[Txn, int]:
    if depth > TXN_DEPTH_MAX:
        raise CommandFormatError(f"transactions nested deeper than {TXN_DEPTH_MAX}")
    compare_count, success_count, failure_count = _txn_counts(data, offset)
    offset += TXN_HEAD_BYTES
    compares: list[Compare] = []
    for _ in range(compare_count):
        compare, offset = _decode_compare(data, offset)
        compares.append(compare)
    success: list[Op] = []
    for _ in range(success_count):
        op, offset = _decode_op(data, offset, depth + 1)
        success.append(op)
    failure: list[Op] = []
    for _ in range(failure_count):
        op, offset = _decode_op(data, offset, depth + 1)
        failure.append(op)
    return Txn(compares, success, failure, note), offset


def _txn_counts(data: bytes, offset: int) -> tuple[int, int, int]:
    """Returns the numbers of compares, success operations and failure operations of the transaction at the offset."""
    return _u32(data, offset + 1), _u32(data, offset + 5), _u32(data, offset + 9)


def _end_of_compare(data: bytes, offset: int) -> int:
    lengths = offset + COMPARE_LENGTHS_AT
    return _check_end(
        data,
        offset + COMPARE_HEAD_BYTES + _u32(data, lengths) + _u32(data, lengths + 4) + _u32(data, lengths + 8),
    )


def _decode_compare(data: bytes, offset: int) -> tuple[Compare, int]:
    target, result, has_bytes, number, key_length, range_end_length, text_length = COMPARE_HEAD.unpack_from(
        data, offset
    )
    start = offset + COMPARE_HEAD.size
    range_start = start + key_length
    text_start = range_start + range_end_length
    end = _check_end(data, text_start + text_length)
    operand: int | bytes = data[text_start:end] if has_bytes else number
    return Compare(target, result, data[start:range_start], operand, data[range_start:text_start]), end


def _decode_range(data: bytes, offset: int) -> tuple[Range, int]:
    (
        _,
        flags,
        sort_order,
        sort_target,
        limit,
        revision,
        min_mod,
        max_mod,
        min_create,
        max_create,
        key_length,
        range_end_length,
    ) = RANGE_HEAD.unpack_from(data, offset)
    start = offset + RANGE_HEAD.size
    middle = start + key_length
    end = _check_end(data, middle + range_end_length)
    decoded = Range(
        data[start:middle],
        data[middle:end],
        limit,
        revision,
        sort_order,
        sort_target,
        flags & SERIALIZABLE != 0,
        flags & KEYS_ONLY != 0,
        flags & COUNT_ONLY != 0,
        min_mod,
        max_mod,
        min_create,
        max_create,
    )
    return decoded, end


def _u32(data: bytes, offset: i64) -> int:
    """Reads a little-endian u32 at a nonnegative offset. Raises IndexError if the data ends first."""
    first: i64 = data[offset]
    second: i64 = data[offset + 1]
    third: i64 = data[offset + 2]
    fourth: i64 = data[offset + 3]
    return first | second << 8 | third << 16 | fourth << 24


def _check_end(data: bytes, end: int) -> int:
    if end > len(data):
        raise CommandFormatError(f"field ends at byte {end} of {len(data)}")
    return end
