"""The commands in a Raft log entry, such as put, delete and transaction. `layout.py` defines their binary format.

Invariants:
1. Commands are immutable.
2. Encoding a list of commands and decoding the result gives an equal list.
"""

from collections.abc import Sequence
from typing import Final, final

from mypy_extensions import mypyc_attr

from etcdcore.apply.admin_commands import AdminCommand
from etcdcore.apply.layout import (
    AS_USER,
    AS_USER_HEAD,
    BATCH_VERSION,
    COMPACTION,
    COMPACTION_BODY,
    COMPARE_HEAD,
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
    LENGTHS,
    LENGTHS_KEPT,
    NOTE_HEAD,
    NOTE_HEAD_BYTES,
    NOTED_TXN,
    PLAIN_PUT,
    PREV_KV,
    PUT,
    PUT_HEAD,
    PUT_HEAD_BYTES,
    RANGE,
    RANGE_HEAD,
    REVOKE_BODY,
    SERIALIZABLE,
    STAMPED_HEAD,
    STAMPED_VERSION,
    TXN_HEAD_BYTES,
    txn_head,
)

# Compare targets and results, as etcd numbers them.
TARGET_VERSION: Final = 0
TARGET_CREATE: Final = 1
TARGET_MOD: Final = 2
TARGET_VALUE: Final = 3
TARGET_LEASE: Final = 4
EQUAL: Final = 0
GREATER: Final = 1
LESS: Final = 2
NOT_EQUAL: Final = 3

# Range sort orders and targets, as etcd numbers them.
SORT_NONE: Final = 0
SORT_ASCEND: Final = 1
SORT_DESCEND: Final = 2
SORT_BY_KEY: Final = 0
SORT_BY_VERSION: Final = 1
SORT_BY_CREATE: Final = 2
SORT_BY_MOD: Final = 3
SORT_BY_VALUE: Final = 4


@final
@mypyc_attr(acyclic=True)
class Compare:
    """One condition of a transaction. With `range_end`, it must hold for every key of the interval.

    `operand` is bytes for TARGET_VALUE, and an int otherwise.
    """

    __slots__ = ("encoded", "key", "operand", "range_end", "result", "target")

    def __init__(self, target: int, result: int, key: bytes, operand: int | bytes, range_end: bytes = b"") -> None:
        self.target: Final = target
        self.result: Final = result
        self.key: Final = key
        self.operand: Final = operand
        self.range_end: Final = range_end
        self.encoded = b""

    def encode(self) -> bytes:
        """Encodes the compare and caches the result in `encoded`, since zkbridge reuses compares."""
        operand = self.operand
        if isinstance(operand, int):
            number, has_bytes, text = operand, 0, b""
        else:
            number, has_bytes, text = 0, 1, operand
        head = COMPARE_HEAD.pack(
            self.target, self.result, has_bytes, number, len(self.key), len(self.range_end), len(text)
        )
        self.encoded = encoded = head + self.key + self.range_end + text
        return encoded


@final
@mypyc_attr(acyclic=True)
class Put:
    """A command that sets a key. A `lease` of 0 detaches the key from any lease."""

    __slots__ = ("ignore_lease", "ignore_value", "key", "lease", "prev_kv", "value")

    def __init__(
        self,
        key: bytes,
        value: bytes,
        lease: int = 0,
        prev_kv: bool = False,
        ignore_value: bool = False,
        ignore_lease: bool = False,
    ) -> None:
        self.key: Final = key
        self.value: Final = value
        self.lease: Final = lease
        self.prev_kv: Final = prev_kv
        self.ignore_value: Final = ignore_value
        self.ignore_lease: Final = ignore_lease

    def encode(self) -> bytes:
        parts: list[bytes] = []
        self.encode_into(parts)
        return b"".join(parts)

    def encode_into(self, parts: list[bytes]) -> int:
        """Appends the encoding of the put to `parts` and returns its length."""
        key = self.key
        value = self.value
        key_length = len(key)
        value_length = len(value)
        flags = 0
        if self.prev_kv or self.ignore_value or self.ignore_lease:
            flags = (
                (PREV_KV if self.prev_kv else 0)
                | (IGNORE_VALUE if self.ignore_value else 0)
                | (IGNORE_LEASE if self.ignore_lease else 0)
            )
        if flags or self.lease or key_length >= LENGTHS_KEPT or value_length >= LENGTHS_KEPT:
            parts.append(PUT_HEAD.pack(PUT, flags, self.lease, key_length, value_length))
            parts.append(key)
            parts.append(value)
        else:
            parts.append(b"%b%b%b%b%b" % (PLAIN_PUT, LENGTHS[key_length], LENGTHS[value_length], key, value))
        return PUT_HEAD_BYTES + key_length + value_length


@final
@mypyc_attr(acyclic=True)
class DeleteRange:
    __slots__ = ("key", "prev_kv", "range_end")

    def __init__(self, key: bytes, range_end: bytes = b"", prev_kv: bool = False) -> None:
        self.key: Final = key
        self.range_end: Final = range_end
        self.prev_kv: Final = prev_kv

    def encode(self) -> bytes:
        key = self.key
        range_end = self.range_end
        return DELETE_HEAD.pack(DELETE_RANGE, 1 if self.prev_kv else 0, len(key), len(range_end)) + key + range_end


@final
class Range:
    """A read of a key or an interval, like etcd's RangeRequest. In every numeric field, 0 means unset."""

    __slots__ = (
        "count_only",
        "key",
        "keys_only",
        "limit",
        "max_create_revision",
        "max_mod_revision",
        "min_create_revision",
        "min_mod_revision",
        "range_end",
        "revision",
        "serializable",
        "sort_order",
        "sort_target",
    )

    def __init__(
        self,
        key: bytes,
        range_end: bytes = b"",
        limit: int = 0,
        revision: int = 0,
        sort_order: int = SORT_NONE,
        sort_target: int = SORT_BY_KEY,
        serializable: bool = False,
        keys_only: bool = False,
        count_only: bool = False,
        min_mod_revision: int = 0,
        max_mod_revision: int = 0,
        min_create_revision: int = 0,
        max_create_revision: int = 0,
    ) -> None:
        self.key: Final = key
        self.range_end: Final = range_end
        self.limit: Final = limit
        self.revision: Final = revision
        self.sort_order: Final = sort_order
        self.sort_target: Final = sort_target
        self.serializable: Final = serializable
        self.keys_only: Final = keys_only
        self.count_only: Final = count_only
        self.min_mod_revision: Final = min_mod_revision
        self.max_mod_revision: Final = max_mod_revision
        self.min_create_revision: Final = min_create_revision
        self.max_create_revision: Final = max_create_revision

    def encode(self) -> bytes:
        flags = (
            (SERIALIZABLE if self.serializable else 0)
            | (KEYS_ONLY if self.keys_only else 0)
            | (COUNT_ONLY if self.count_only else 0)
        )
        head = RANGE_HEAD.pack(
            RANGE,
            flags,
            self.sort_order,
            self.sort_target,
            self.limit,
            self.revision,
            self.min_mod_revision,
            self.max_mod_revision,
            self.min_create_revision,
            self.max_create_revision,
            len(self.key),
            len(self.range_end),
        )
        return head + self.key + self.range_end


@final
@mypyc_attr(acyclic=True)
class Txn:
    """An etcd transaction. If all compares hold, the operations in `success` run, otherwise those in `failure`.

    `note` is an extension to etcd: arbitrary bytes that travel with the transaction in the Raft log and are not stored
    under a key. If the compares hold, the program that embeds a member, such as zkbridge, receives the note together
    with the transaction's changes. This happens on every member.
    """

    __slots__ = ("compares", "encoded", "failure", "note", "success")

    def __init__(
        self, compares: Sequence[Compare], success: "Sequence[Op]", failure: "Sequence[Op]", note: bytes = b""
    ) -> None:
        # tuple() does not copy a tuple, and a compiled loop over a tuple needs no iterator.
        self.compares: Final[tuple[Compare, ...]] = tuple(compares)
        self.success: Final[tuple[Op, ...]] = tuple(success)
        self.failure: Final[tuple[Op, ...]] = tuple(failure)
        self.note: Final = note
        self.encoded = b""

    def encode(self) -> bytes:
        """Encodes the transaction and caches the result in `encoded`.

        The cache helps because zkbridge reuses the same failure branch in all its transactions.
        """
        parts: list[bytes] = []
        self.encode_into(parts)
        self.encoded = encoded = b"".join(parts)
        return encoded

    def encode_into(self, parts: list[bytes]) -> int:
        """Appends the encoded transaction to `parts`, in several pieces, and returns the number of bytes appended."""
        compares = self.compares
        success = self.success
        failure = self.failure
        size = TXN_HEAD_BYTES
        note = self.note
        if note:
            parts.append(NOTE_HEAD.pack(NOTED_TXN, len(note)))
            parts.append(note)
            size += NOTE_HEAD_BYTES + len(note)
        parts.append(txn_head(len(compares), len(success), len(failure)))
        for compare in compares:
            encoded = compare.encoded or compare.encode()
            parts.append(encoded)
            size += len(encoded)
        for op in success:
            if isinstance(op, Put):
                size += op.encode_into(parts)
            else:
                encoded = op.encode()
                parts.append(encoded)
                size += len(encoded)
        for op in failure:
            encoded = op.encoded or op.encode() if isinstance(op, Txn) else op.encode()
            parts.append(encoded)
            size += len(encoded)
        return size


@final
class Compaction:
    __slots__ = ("physical", "revision")

    def __init__(self, revision: int, physical: bool = False) -> None:
        self.revision: Final = revision
        self.physical: Final = physical

    def encode(self) -> bytes:
        return COMPACTION_BODY.pack(COMPACTION, self.revision, 1 if self.physical else 0)


@final
@mypyc_attr(acyclic=True)
class LeaseGrant:
    """A command that grants a lease.

    The proposing member has already chosen a nonzero `lease_id`, and raised `ttl_s` to the minimum TTL if necessary.
    """

    __slots__ = ("lease_id", "ttl_s")

    def __init__(self, lease_id: int, ttl_s: int) -> None:
        self.lease_id: Final = lease_id
        self.ttl_s: Final = ttl_s

    def encode(self) -> bytes:
        return GRANT_BODY.pack(LEASE_GRANT, self.lease_id, self.ttl_s)


@final
@mypyc_attr(acyclic=True)
class LeaseRevoke:
    __slots__ = ("lease_id",)

    def __init__(self, lease_id: int) -> None:
        self.lease_id: Final = lease_id

    def encode(self) -> bytes:
        return REVOKE_BODY.pack(LEASE_REVOKE, self.lease_id)


Op = Put | DeleteRange | Range | Txn
PlainCommand = Put | DeleteRange | Range | Txn | Compaction | LeaseGrant | LeaseRevoke | AdminCommand


@final
class AsUser:
    """A client's command together with the user who sent it.

    When the command is applied, the user's permissions and the active alarms are checked. The server's own commands
    have no such wrapper and skip these checks.

    `auth_revision` is the revision of etcd's auth store when the user was authenticated. An anonymous client has an
    empty `user_name` and an `auth_revision` of 0.
    """

    __slots__ = ("auth_revision", "command", "user_name")

    def __init__(self, user_name: str, auth_revision: int, command: PlainCommand) -> None:
        self.user_name: Final = user_name
        self.auth_revision: Final = auth_revision
        self.command: Final = command

    def encode(self) -> bytes:
        name = self.user_name.encode()
        return AS_USER_HEAD.pack(AS_USER, self.auth_revision, len(name)) + name + self.command.encode()


Command = PlainCommand | AsUser


def encode_batch_head(count: int) -> bytes:
    """Encodes the header of a batch of commands: `version u8 | count u32`."""
    return HEAD.pack(BATCH_VERSION, count)


def encode_stamped_head(member_id: int, nonce: int, number: int, count: int) -> bytes:
    """Encodes the header of a batch of `count` commands, with fields that identify the batch.

    `member_id`, `nonce` and `number` together are unique to the batch, and stay the same if the batch is sent again.
    """
    return STAMPED_HEAD.pack(STAMPED_VERSION, member_id, nonce, number, count)


def encode_batch(commands: Sequence[Command]) -> bytes:
    """Encodes commands as the data of one log entry: `version u8 | count u32 | command ...`."""
    parts = [encode_batch_head(len(commands))]
    for command in commands:
        parts.append(command.encode())
    return b"".join(parts)
