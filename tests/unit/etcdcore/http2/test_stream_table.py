"""Tests the table of open and recently closed HTTP/2 streams."""

import pytest

from etcdcore.http2.codes import ConnectionViolation
from etcdcore.http2.stream import Stream
from etcdcore.http2.stream_table import CLOSED_REMEMBERED_MIN, StreamTable


def test_a_bounded_number_of_closed_streams_is_remembered_with_their_reset_flag() -> None:
    table = StreamTable()
    for number in range(2 * CLOSED_REMEMBERED_MIN):
        stream_id = 2 * number + 1
        table.last_id = stream_id
        stream = Stream(stream_id, 0, -1)
        table.add(stream)
        table.close(stream, was_reset=number % 2 == 0)
        table.check_invariants()
        assert table.is_closed(max(stream_id - 2 * (CLOSED_REMEMBERED_MIN - 1), 1))
    assert not table.open and stream.is_closed
    newest = 2 * CLOSED_REMEMBERED_MIN
    assert not table.is_closed(1), "the oldest is forgotten"
    assert (table.was_reset(2 * newest - 1), table.was_reset(2 * newest - 3)) == (False, True)


@pytest.mark.parametrize("stream_id", [0, 2, 9])
def test_an_idle_stream_id_is_a_violation(stream_id: int) -> None:
    table = StreamTable()
    table.last_id = 7
    table.check_not_idle(7)
    with pytest.raises(ConnectionViolation):
        table.check_not_idle(stream_id)
