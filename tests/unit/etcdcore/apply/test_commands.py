"""Tests the encoding of commands and batches in the Raft log."""

import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdcore.apply.commands import (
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
    encode_batch,
    encode_batch_head,
)
from etcdcore.apply.decoding import GUARDS_BYTES_MAX, BatchDecoder, decode_batch, decode_command
from etcdcore.apply.layout import BATCH_VERSION, STAMPED_VERSION
from etcdcore.errors import CommandFormatError

EXAMPLES: list[Command] = [
    Put(b"k", b"v"),
    Put(b"k" * 300, b"v" * 70_000, -1, True, False, True),
    Put(b"k", b"", 0, False, True, False),
    DeleteRange(b"a", b"\0", True),
    Range(b"a", b"b", 5, -3, 2, 4, True, True, True, 1, 2, 3, 4),
    Compaction(7, True),
    LeaseGrant(-(2**63), 9_000_000_000),
    LeaseRevoke(2**63 - 1),
    Txn(
        [Compare(2, 0, b"f", 17), Compare(3, 3, b"v", b"operand", b"\0")],
        [Put(b"a", b"1"), Txn([], [DeleteRange(b"z")], [])],
        [Range(b"r"), Txn([Compare(0, 1, b"c", -1)], [], [Put(b"p", b"")])],
    ),
    Txn([Compare(2, 0, b"f", 17)], [Put(b"a", b"1")], [], b"who asked"),
]


def test_a_batch_decodes_to_commands_with_the_same_bytes() -> None:
    data = encode_batch(EXAMPLES)
    decoded = decode_batch(data)
    assert [type(command) for command in decoded] == [type(command) for command in EXAMPLES]
    assert encode_batch(decoded) == data


def test_every_field_of_a_range_round_trips() -> None:
    wanted = EXAMPLES[4]
    decoded, end = decode_command(b"??" + wanted.encode(), 2)
    assert isinstance(wanted, Range) and isinstance(decoded, Range)
    assert (decoded.key, decoded.range_end, decoded.limit, decoded.revision) == (b"a", b"b", 5, -3)
    assert (decoded.sort_order, decoded.sort_target) == (2, 4)
    assert (decoded.serializable, decoded.keys_only, decoded.count_only) == (True, True, True)
    assert (decoded.min_mod_revision, decoded.max_mod_revision) == (1, 2)
    assert (decoded.min_create_revision, decoded.max_create_revision) == (3, 4)
    assert end == 2 + len(wanted.encode())


def test_a_compare_keeps_the_type_of_its_operand() -> None:
    txn = Txn([Compare(3, 0, b"k", b""), Compare(2, 0, b"k", 0)], [], [])
    decoded = decode_batch(encode_batch([txn]))[0]
    assert isinstance(decoded, Txn)
    assert [compare.operand for compare in decoded.compares] == [b"", 0]


def test_transactions_of_a_batch_share_equal_guards() -> None:
    fence, one, two = Compare(2, 0, b"fence", 17), Compare(1, 1, b"s1", 0), Compare(1, 1, b"s2", 0)
    otherwise = [Txn([fence], [Put(b"fence", b"w")], [])]
    wanted = [
        Txn([fence, one], [Put(b"a", b"1")], otherwise, b"note"),
        Txn([fence, one], [Put(b"b", b"2")], otherwise),
        Txn([fence, two], [Put(b"c", b"3")], otherwise),
        Txn([fence], [], []),
        Txn([two, fence], [], otherwise),
    ]
    data = encode_batch(wanted)
    decoded = [command for command in decode_batch(data) if isinstance(command, Txn)]
    assert encode_batch(decoded) == data
    first, second, third = decoded[:3]
    assert first.compares is second.compares
    assert first.compares[0] is third.compares[0]
    assert first.failure is second.failure and second.failure is third.failure


def test_guards_are_cached_across_entries_up_to_a_limit() -> None:
    decoder = BatchDecoder()

    def compares_of(operand: bytes) -> tuple[Compare, ...]:
        decoded = decoder.decode(encode_batch([Txn([Compare(3, 0, b"k", operand)], [], [])]))[0]
        assert isinstance(decoded, Txn) and decoded.compares[0].operand == operand
        return decoded.compares

    kept = compares_of(b"small")
    assert compares_of(b"small") is kept
    compares_of(b"x" * GUARDS_BYTES_MAX)
    assert compares_of(b"small") is kept
    compares_of(b"another")
    assert compares_of(b"small") is not kept


def test_a_transaction_keeps_its_note_and_a_note_without_a_transaction_is_refused() -> None:
    decoded = decode_batch(encode_batch([Txn((), (), (), b"note")]))[0]
    assert isinstance(decoded, Txn) and decoded.note == b"note"
    noted = Txn((), (), (), b"note").encode()
    with pytest.raises(CommandFormatError, match="without a transaction"):
        decode_batch(encode_batch_head(1) + noted[: -len(Txn((), (), ()).encode())] + Put(b"", b"").encode())


def test_a_nested_transaction_is_encoded_once() -> None:
    guard = Txn([], [Put(b"fence", b"")], [])
    first = Txn([], [], [guard]).encode()
    kept = guard.encoded
    assert kept
    assert Txn([], [], [guard]).encode() == first
    assert guard.encoded is kept


def test_a_batch_encoded_in_parts_has_the_same_bytes() -> None:
    parts = [encode_batch_head(len(EXAMPLES))] + [command.encode() for command in EXAMPLES]
    assert b"".join(parts) == encode_batch(EXAMPLES)


def test_a_truncated_or_overlong_batch_is_refused() -> None:
    data = encode_batch([EXAMPLES[0], EXAMPLES[8], EXAMPLES[4]])
    for length in range(len(data)):
        with pytest.raises(CommandFormatError):
            decode_batch(data[:length])
    with pytest.raises(CommandFormatError):
        decode_batch(data + b"\0")


def test_an_unknown_format_version_is_refused() -> None:
    data = encode_batch([EXAMPLES[0]])
    with pytest.raises(CommandFormatError, match="version 3"):
        decode_batch(bytes([STAMPED_VERSION + 1]) + data[1:])


@given(st.binary(max_size=80))
def test_random_bytes_are_refused_or_decode_to_a_batch(garbage: bytes) -> None:
    data = bytes([BATCH_VERSION, 1, 0, 0, 0]) + garbage
    try:
        decoded = decode_batch(data)
    except CommandFormatError:
        return
    assert len(decoded) == 1


def test_excessive_nesting_is_refused() -> None:
    inner = Txn([], [], [])
    for _ in range(200):
        inner = Txn([], [inner], [])
    with pytest.raises(CommandFormatError, match="nested"):
        decode_batch(encode_batch([inner]))


def test_freeing_a_deep_transaction_does_not_corrupt_adjacent_memory() -> None:
    """CPython defers freeing objects that are nested more than 50 deep, and chains them through their GC headers.

    If an object has no GC header, the chain pointer overwrites the end of the preceding allocation.
    """
    inner: list[Op] = []
    neighbours: list[bytes] = []
    # With this length, the bytes objects come from the same allocator pool as the transactions.
    length = (sys.getsizeof(Txn([], [], [])) + 15 & ~15) - sys.getsizeof(b"")
    for number in range(2000):
        neighbours.append(bytes([number & 255]) * length)
        inner = [Txn([], inner, [])]
        if number % 64 == 63:
            inner = []
    assert [set(neighbour) for neighbour in neighbours] == [{number & 255} for number in range(2000)]
