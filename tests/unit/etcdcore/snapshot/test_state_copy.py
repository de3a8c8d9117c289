"""Tests the rate limit for copying the leader's state for a snapshot.

The copy is slow under light load, but must be complete before the log outgrows its size limit.
"""

import asyncio
from pathlib import Path

import pytest

from etcdcore.mvcc.engine import KEY
from etcdcore.raft.messages import ConfState
from etcdcore.snapshot.blocks import BlockReader
from etcdcore.snapshot.pace import BYTES_PER_S_MAX, BYTES_PER_S_MIN, COPY_S, CopyPace
from etcdcore.snapshot.ports import SnapshotBroken
from etcdcore.snapshot.state_copy import PAUSE_S, WRITE_BYTES_MIN, StateCopy
from etcdcore.snapshot.state_view import StateView
from etcdcore.storage.file_ops import OsFileOps
from etcdcore.storage.memory_engine import MemoryEngine
from etcdcore.types import LogIndex, Term
from tests.unit.etcdcore.member.fakes import on_loop

PAIRS = [(b"%08d" % number, bytes(1000)) for number in range(2000)]
STATE_BYTES = 2 << 20
GROWTH_BYTES_MAX = 1000


class Leader:
    """A fake leader whose clock and log size change only when the test sets them."""

    def __init__(self, state_bytes: int = STATE_BYTES) -> None:
        self.now_s = 5.0
        self.log_bytes = 7
        self.pace = CopyPace(state_bytes, GROWTH_BYTES_MAX, lambda: self.now_s, lambda: self.log_bytes)

    def copy(self, folder: Path) -> StateCopy:
        engine = MemoryEngine()
        for key, value in PAIRS:
            engine.put(KEY, key, value)
        engine.commit()
        view = StateView(engine.open_view(), LogIndex(1), Term(1), ConfState())
        return StateCopy(view, b"name", folder / "copy", OsFileOps(), self.pace, 1 << 20)


@pytest.mark.parametrize(
    ("state_bytes", "due_bytes"), [(1, BYTES_PER_S_MIN), (int(COPY_S) << 24, 1 << 24), (1 << 40, BYTES_PER_S_MAX)]
)
def test_a_larger_state_is_copied_faster_within_bounds(state_bytes: int, due_bytes: int) -> None:
    leader = Leader(state_bytes)
    leader.now_s += 1
    assert leader.pace.due_bytes() == due_bytes


@on_loop
async def test_log_growth_is_enough_to_complete_a_copy(tmp_path: Path) -> None:
    leader = Leader()
    copy = leader.copy(tmp_path)
    async with asyncio.TaskGroup() as group:
        group.create_task(copy.make())
        leader.log_bytes += GROWTH_BYTES_MAX // 2
        assert await copy.read(STATE_BYTES // 2 - WRITE_BYTES_MIN, 1)
        await asyncio.sleep(10 * PAUSE_S)  # Without the rate limit, the copy would advance during this sleep.
        assert len(await copy.read(0, STATE_BYTES)) / STATE_BYTES < 0.6
        leader.log_bytes += GROWTH_BYTES_MAX // 2
    stream, reader = await copy.read(0, STATE_BYTES), BlockReader()
    assert [pair for _, pairs in reader.feed(stream) for pair in pairs] == PAIRS
    assert reader.is_complete and await copy.read(len(stream), 1) == b""
    await copy.remove()


@on_loop
async def test_a_copy_that_is_removed_between_two_slices_ends_and_leaves_no_file(tmp_path: Path) -> None:
    leader = Leader()
    copy = leader.copy(tmp_path)
    async with asyncio.TaskGroup() as group:
        group.create_task(copy.make())
        await asyncio.sleep(0)
        await copy.remove()
        leader.now_s += 1
    with pytest.raises(SnapshotBroken, match="removed"):
        await copy.read(0, 1)
    assert not (tmp_path / "copy").exists()
