"""Tests that a lagging member catches up by snapshot, despite broken transfers, full disks and crashes."""

import shutil
from pathlib import Path
from threading import Lock
from typing import Final

import pytest

from etcdcore import Compaction, Member, Put
from etcdcore.member.snapshots import COPIES_MAX
from etcdcore.mvcc.watch_outlet import WatchOutlet
from etcdcore.mvcc.watch_stream import WatchResponse, WatchStream
from etcdcore.raft.messages import MSG_SNAPSHOT, ConfState, Message, Snapshot, SnapshotMeta
from etcdcore.snapshot.ports import SnapshotBroken
from etcdcore.storage.file_ops import OsFileOps
from etcdcore.types import LogIndex, MemberId, Term
from tests.unit.etcdcore.member.ensemble import PIECE_BYTES, Ensemble, ensemble
from tests.unit.etcdcore.member.fakes import contents, decide, on_loop, quick_config, running
from tests.unit.etcdcore.storage.fakes import FaultyFileOps
from tests.waiting import until

SETTINGS: dict[str, float] = {"kept_entries": 0, "checkpoint_interval_s": 0.02}
"""The log is truncated at once, so a member that misses an entry needs a snapshot."""


async def write(leader: Member, count: int, value: bytes = b"x" * 500) -> None:
    for number in range(count):
        await decide(leader, Put(b"%d" % number, value))


async def leave_behind(three: Ensemble, value: bytes = b"x" * 500) -> str:
    """Isolates a follower and truncates the leader's log past it. Returns the follower's name."""
    leader = await three.leader()
    lagging = next(name for name, member in three.members.items() if member is not leader)
    await decide(leader, Put(b"before", b""))
    await until(lambda: contents(three.members[lagging]).get(b"before") == b"")
    three.isolated.add(lagging)
    await write(leader, 50, value)
    await until(lambda: leader.counts.checkpoint_revision == leader.revision())
    return lagging


async def caught_up(three: Ensemble, lagging: str) -> None:
    leader = await three.leader()
    await decide(leader, Put(b"after", b"1"))
    await until(lambda: contents(three.members[lagging]) == contents(leader))


@on_loop
async def test_a_lagging_member_installs_a_snapshot_and_continues_from_it(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SETTINGS) as three:
        lagging = await leave_behind(three)
        three.isolated.clear()
        await caught_up(three, lagging)
        assert three.transfers == [0]
        assert three.recorders[lagging].replaced, "the listeners were notified"
        leader = await three.leader()
        assert three.members[lagging].revision() == leader.revision()
        await three.stop(lagging)
        again = await three.start(lagging)
        await caught_up(three, lagging)
        assert again.recovery_report.applied_index > 50


@on_loop
async def test_a_broken_transfer_resumes_at_its_offset(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SETTINGS) as three:
        lagging = await leave_behind(three)
        three.breaks_after = [3]
        three.isolated.clear()
        await caught_up(three, lagging)
        assert three.transfers == [0, 3 * PIECE_BYTES]


class SilentOutlet(WatchOutlet):
    """A receiver of watch notifications that ignores them."""

    def responses_ready(self) -> None:
        return


def take_all_responses(member: Member, stream: WatchStream) -> list[WatchResponse]:
    """Catches up all watchers and returns the stream's responses."""
    while member.watch_hub.unsynced_count:
        member.watch_hub.catch_up()
    return stream.take_responses()


@on_loop
async def test_watchers_receive_the_events_that_a_snapshot_skipped(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SETTINGS) as three:
        lagging = await leave_behind(three)
        stream = three.members[lagging].watch_hub.open_stream(SilentOutlet())
        three.members[lagging].watch_hub.create(stream, b"0", b"9")
        stream.take_responses()
        three.isolated.clear()
        await until(lambda: bool(three.recorders[lagging].replaced))
        responses = take_all_responses(three.members[lagging], stream)
        keys = [event.kv.key for response in responses for event in response.events]
        assert keys == [b"%d" % number for number in range(50) if number != 9]


@on_loop
async def test_watchers_are_cancelled_if_the_skipped_events_were_compacted(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SETTINGS) as three:
        lagging = await leave_behind(three)
        stream = three.members[lagging].watch_hub.open_stream(SilentOutlet())
        three.members[lagging].watch_hub.create(stream, b"0", b"9")
        stream.take_responses()
        leader = await three.leader()
        compacted = leader.revision()
        await decide(leader, Compaction(compacted))
        three.isolated.clear()
        await until(lambda: bool(three.recorders[lagging].replaced))
        (response,) = take_all_responses(three.members[lagging], stream)
        assert (response.canceled, response.compact_revision) == (True, compacted)


class FullDisk(OsFileOps):
    """Reports no free space while `is_full` is set. Writes to the log still succeed."""

    def __init__(self) -> None:
        super().__init__()
        self.is_full = True

    def free_bytes(self, path: Path) -> int:
        return 0 if self.is_full else super().free_bytes(path)


@on_loop
async def test_a_snapshot_refused_for_lack_of_space_is_sent_again_later(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SETTINGS) as three:
        lagging = await leave_behind(three)
        await three.stop(lagging)
        disk = FullDisk()
        member = await three.start(lagging, disk)
        three.isolated.clear()
        await until(lambda: three.refused > 0)
        await write(await three.leader(), 5, b"the others serve")
        assert b"4" in contents(await three.leader())
        assert contents(member) == {b"before": b""}
        disk.is_full = False
        await caught_up(three, lagging)


@on_loop
async def test_a_newer_snapshot_is_refused_while_one_is_being_installed(tmp_path: Path) -> None:
    """Accepting the newer snapshot would delete files that the member needs to recover from a crash."""
    async with ensemble(tmp_path, SETTINGS) as three:
        lagging = await leave_behind(three)
        await three.stop(lagging)
        disk = FaultyFileOps()
        member = await three.start(lagging, disk)
        three.isolated.clear()
        await until(lambda: member.snapshots.is_complete)
        disk.gate.clear()
        try:
            await until(lambda: member.snapshots.is_installing)
            meta = SnapshotMeta(LogIndex(10_000), Term(9), ConfState((member.member_id,)))
            sender = (await three.leader()).member_id
            newer = Message(MSG_SNAPSHOT, member.member_id, sender, Term(9), snapshot=Snapshot(meta, b"newer"))
            assert member.snapshots.open_sink(newer) is None
        finally:
            disk.gate.set()
        await caught_up(three, lagging)


@on_loop
async def test_a_stopped_member_refuses_to_finish_a_snapshot(tmp_path: Path) -> None:
    """A transfer can still finish, because the transport stops after the member. The member may be writing to disk."""
    async with ensemble(tmp_path, SETTINGS) as three:
        leader = await three.leader()
        name, member = next((name, member) for name, member in three.members.items() if member is not leader)
        meta = SnapshotMeta(LogIndex(10_000), Term(9), ConfState((member.member_id,)))
        sender = leader.member_id
        sink = member.snapshots.open_sink(
            Message(MSG_SNAPSHOT, member.member_id, sender, Term(9), snapshot=Snapshot(meta, b"late"))
        )
        assert sink is not None
        await three.stop(name)
        with pytest.raises(SnapshotBroken, match="is stopping"):
            await sink.finish()


class CopyingFileOps(OsFileOps):
    """File operations that copy the data directory before each rename, unlink and log write.

    Each copy is the state that a kill at that moment would leave.
    """

    def __init__(self, data_dir: Path, copies: Path) -> None:
        super().__init__()
        self._data_dir: Final = data_dir
        self._copies: Final = copies
        self.copies: Final[list[tuple[str, Path]]] = []
        self.is_on = False
        self._lock: Final = Lock()
        """A lock, because several threads rename files."""

    def _copy(self, step: str) -> None:
        if self.is_on:
            target = self._copies / str(len(self.copies))
            shutil.copytree(self._data_dir, target)
            self.copies.append((step, target))

    def rename(self, source: Path, target: Path) -> None:
        with self._lock:
            self._copy(f"{source.name} renamed to {target.name}")
            super().rename(source, target)

    def unlink(self, path: Path) -> None:
        with self._lock:
            self._copy(f"{path.name} deleted")
            super().unlink(path)

    def write_synced(self, descriptor: int, data: bytes, offset: int) -> None:
        with self._lock:
            self._copy("the log is written")
            super().write_synced(descriptor, data, offset)


@on_loop
async def test_a_member_killed_at_any_step_of_an_installation_starts_and_catches_up(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SETTINGS) as three:
        lagging = await leave_behind(three, b"small")
        await three.stop(lagging)
        disk = CopyingFileOps(tmp_path / lagging, tmp_path / "copies")
        await three.start(lagging, disk)
        disk.is_on = True
        three.isolated.clear()
        await until(lambda: bool(three.recorders[lagging].replaced))
        await until(lambda: disk.copies[-1][0] == "former.mdb deleted")
        disk.is_on = False
        await three.stop(lagging)
        steps = [step for step, _ in disk.copies]
        assert steps.index("data.mdb renamed to data.mdb") < steps.index("data.mdb renamed to former.mdb")
        resumed = 0
        for _, copy in disk.copies:
            # Restart the others: a new leader does not know what this member acknowledged after the copy was made.
            for name in list(three.members):
                await three.stop(name)
                await three.start(name)
            member = await three.start(lagging, data_dir=copy)
            resumed += member.recovery_report.applied_index > 50
            await caught_up(three, lagging)
            await three.stop(lagging)
        assert resumed > 3, "a start recovers a snapshot once it is logged"


@on_loop
async def test_an_unused_state_copy_is_evicted_for_a_joining_member(tmp_path: Path) -> None:
    """The leader sends snapshots from a limited number of copies of its state.

    Each joining member needs a new copy, because the member list in older copies lacks that member.
    """
    async with running(quick_config(tmp_path)) as (leader, _):
        *earlier, last = (
            Message(MSG_SNAPSHOT, MemberId(number), leader.member_id, leader.term) for number in range(COPIES_MAX + 1)
        )
        slow, done = (leader.snapshots.open_source(message) for message in earlier)
        assert slow is not None and done is not None
        assert await done.read(0, 1)
        done.close()
        assert leader.snapshots.open_source(last) is None
        await leader.snapshots._remove_unused()
        assert await slow.read(0, 1)
        # The refused member has to back off, so the test uses another one.
        assert leader.snapshots.open_source(earlier[0]) is not None
