"""Tests the framing between members. Urgent records overtake bulk records, and each kind keeps its own order."""

import random

import pytest
from google_crc32c import extend
from hypothesis import given
from hypothesis import strategies as st

from etcdcore.errors import DecodeError
from etcdcore.transport.frames import (
    BULK,
    DATA,
    FRAME_BYTES_MAX,
    FRAME_HEAD,
    MESSAGE,
    RECORD_BYTES_MAX,
    RECORD_HEAD,
    URGENT,
    FrameReader,
    Outbox,
)


def drain(outbox: Outbox) -> bytes:
    taken = b""
    while frame := outbox.take_frame():
        taken += frame
    return taken


@given(
    st.lists(st.tuples(st.sampled_from((URGENT, BULK)), st.binary(max_size=40), st.integers(0, 3)), max_size=12),
    st.randoms(use_true_random=False),
)
def test_records_of_each_lane_arrive_intact_and_in_order_however_the_stream_is_split(
    added: list[tuple[int, bytes, int]], rng: random.Random
) -> None:
    outbox, reader = Outbox(), FrameReader()
    for lane, head, size in added:
        outbox.add(lane, MESSAGE + lane, head, b"x" * (size * FRAME_BYTES_MAX // 2))
    data = drain(outbox)
    assert outbox.waiting_bytes(URGENT) == outbox.waiting_bytes(BULK) == 0
    received: list[tuple[int, bytes]] = []
    while data:
        length = rng.choice((1, 7, 1000, FRAME_BYTES_MAX, len(data)))
        received += reader.receive_bytes(data[:length])
        data = data[length:]
    for lane in (URGENT, BULK):
        expected = [
            (MESSAGE + lane, head + b"x" * (size * FRAME_BYTES_MAX // 2)) for at, head, size in added if at == lane
        ]
        assert [record for record in received if record[0] == MESSAGE + lane] == expected


def test_an_urgent_record_waits_for_at_most_one_frame_of_a_long_record() -> None:
    outbox, reader = Outbox(), FrameReader()
    outbox.add(BULK, DATA, b"", b"b" * (3 * FRAME_BYTES_MAX))
    assert reader.receive_bytes(outbox.take_frame()) == []
    outbox.add(URGENT, MESSAGE, b"heartbeat")
    assert reader.receive_bytes(outbox.take_frame()) == [(MESSAGE, b"heartbeat")]
    assert reader.receive_bytes(drain(outbox)) == [(DATA, b"b" * (3 * FRAME_BYTES_MAX))]


def frame(payload: bytes, lane: int = BULK, damage: int = 0) -> bytes:
    return FRAME_HEAD.pack(len(payload), lane, extend(0, payload) ^ damage) + payload


@pytest.mark.parametrize(
    "data",
    [
        frame(b"payload", damage=1),
        frame(b"payload", lane=2),
        FRAME_HEAD.pack(0, BULK, 0),
        FRAME_HEAD.pack(FRAME_BYTES_MAX + 1, BULK, 0),
        frame(RECORD_HEAD.pack(RECORD_BYTES_MAX + 1, MESSAGE)),
    ],
    ids=["damaged", "unknown lane", "empty", "too long", "record too long"],
)
def test_an_invalid_frame_is_refused(data: bytes) -> None:
    with pytest.raises(DecodeError):
        FrameReader().receive_bytes(data)


@given(st.binary(max_size=200))
def test_garbage_raises_nothing_but_decode_error(data: bytes) -> None:
    try:
        FrameReader().receive_bytes(data)
    except DecodeError:
        return
