"""Tests that a compaction yields to other work on the event loop, however large its batches are."""

import asyncio
from itertools import count

import pytest

from etcdcore import Compaction, MemberConfig, Put
from etcdcore.member import periodic as routine
from tests.unit.etcdcore.member.fakes import decide, on_loop, running
from tests.waiting import until

RECORD_COUNT = 6 * routine.STEP_PIECE


@pytest.mark.parametrize("is_hashed", [False, True])
@on_loop
async def test_a_huge_batch_yields_to_the_loop_and_does_not_pause(tmp_path, monkeypatch, is_hashed):
    seconds = count()
    # Each step takes longer than the time allowed for one event-loop iteration.
    monkeypatch.setattr(routine, "perf_counter", lambda: float(next(seconds)))
    config = MemberConfig(
        tmp_path, tick_ms=5, compaction_step=1 << 62, compaction_pause_s=3600, hash_compactions=is_hashed
    )
    async with running(config) as (member, _):
        for _ in range(RECORD_COUNT + 1):
            await decide(member, Put(b"k", b"v"))
        await decide(member, Compaction(member.store.current_revision))
        run, removed_counts = member.store.compaction, set()
        async with asyncio.timeout(60):
            while not run.done:
                removed_counts.add(run.removed_count)
                await asyncio.sleep(0)
    assert removed_counts >= set(range(0, RECORD_COUNT, routine.STEP_PIECE))


@on_loop
async def test_a_huge_batch_ends_its_slice_while_a_reader_blocks_the_compaction(tmp_path):
    async with running(MemberConfig(tmp_path, compaction_step=1 << 62, compaction_pause_s=0.05)) as (member, _):
        for _ in range(3):
            await decide(member, Put(b"k", b"v"))
        member.store.pins[1] = 2
        await decide(member, Compaction(4))
        run = member.store.compaction
        await asyncio.sleep(routine.MAINTENANCE_INTERVAL_S + 0.2)
        assert run.removed_count == 0
        del member.store.pins[1]
        await until(lambda: run.done)
