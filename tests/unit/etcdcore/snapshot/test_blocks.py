"""Tests the block stream of a snapshot when it is split or damaged."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdcore.mvcc.engine import KEY, LEASE, META
from etcdcore.snapshot.blocks import BLOCK_BYTES_MAX, BlockReader, BlockWriter, Pairs, StreamDamaged

BLOCKS: list[tuple[int, Pairs]] = [
    (KEY, [(b"a", b"1"), (b"b", b"")]),
    (KEY, [(b"c", b"x" * 300)]),
    (META, [(b"a", b"2")]),
]


def stream_of(blocks: list[tuple[int, Pairs]]) -> list[bytes]:
    writer = BlockWriter()
    return [*(writer.encode(table, pairs) for table, pairs in blocks), writer.encode_end()]


@given(st.lists(st.integers(1, 400)))
def test_the_stream_may_be_split_anywhere(sizes: list[int]) -> None:
    data = b"".join(stream_of(BLOCKS))
    reader = BlockReader()
    found = []
    for size in [*sizes, len(data)]:
        assert not reader.is_complete or not data
        found += reader.feed(data[:size])
        data = data[size:]
    assert found == BLOCKS
    assert reader.is_complete


@given(st.integers(0, 10_000), st.integers(1, 255))
def test_every_changed_byte_is_detected(position: int, change: int) -> None:
    data = bytearray(b"".join(stream_of(BLOCKS)))
    data[position % len(data)] ^= change
    reader = BlockReader()
    try:
        reader.feed(bytes(data))
    except StreamDamaged:
        return
    assert not reader.is_complete, "a length grew: the rest of that block never comes"


def test_a_missing_repeated_or_reordered_block_is_detected() -> None:
    first, second, third, end = stream_of(BLOCKS)
    for wrong in ([first, third, end], [first, first], [second], [first, end], [first, second, third, end, end]):
        with pytest.raises(StreamDamaged):
            BlockReader().feed(b"".join(wrong))


@pytest.mark.parametrize(
    "blocks",
    [
        [(KEY, [(b"b", b""), (b"a", b"")])],
        [(KEY, [(b"a", b"")]), (KEY, [(b"a", b"")])],
        [(LEASE, [(b"a", b"")]), (META, [(b"b", b"")])],
        [(99, [(b"a", b"")])],
    ],
)
def test_keys_and_tables_must_be_in_order(blocks: list[tuple[int, Pairs]]) -> None:
    with pytest.raises(StreamDamaged):
        BlockReader().feed(b"".join(stream_of(blocks)))


def test_an_oversized_block_length_is_refused_at_once() -> None:
    with pytest.raises(StreamDamaged, match="none is larger"):
        BlockReader().feed((BLOCK_BYTES_MAX + 1).to_bytes(4, "little") + bytes(4))
