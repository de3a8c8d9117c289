"""Members that were away are brought up to date by a snapshot, whatever breaks meanwhile."""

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
"""The log is cut at once, so that whoever is away for a moment needs a snapshot."""


async def write(leader: Member, count: int, value: bytes = b"x" * 500) -> None:
    for number in range(count):
        await decide(leader, Put(b"%d" % number, value))


async def leave_behind(three: Ensemble, value: bytes = b"x" * 500) -> str:
    """One who is not the leader misses what the leader's log does not hold any more. Returns his name."""
    leader = await three.leader()
    away = next(name for name, member in three.members.items() if member is not leader)
    await decide(leader, Put(b"before", b""))
    await until(lambda: contents(three.members[away]).get(b"before") == b"")
    three.cut.add(away)
    await write(leader, 50, value)
    await until(lambda: leader.counts.checkpoint_revision == leader.revision())
    return away


async def caught_up(three: Ensemble, away: str) -> None:
    leader = await three.leader()
    await decide(leader, Put(b"after", b"1"))
    await until(lambda: contents(three.members[away]) == contents(leader))


@on_loop
async def test_a_member_that_was_away_gets_a_snapshot_and_goes_on_from_it(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SETTINGS) as three:
        away = await leave_behind(three)
        three.cut.clear()
        await caught_up(three, away)
        assert three.transfers == [0]
        assert three.witnesses[away].replaced, "the listeners have heard of it"
        leader = await three.leader()
        assert three.members[away].revision() == leader.revision()
        await three.stop(away)
        again = await three.start(away)
        await caught_up(three, away)
        assert again.recovery_report.applied_index > 50


@on_loop
async def test_a_broken_transfer_goes_on_where_it_was(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SETTINGS) as three:
        away = await leave_behind(three)
        three.breaks_after = [3]
        three.cut.clear()
        await caught_up(three, away)
        assert three.transfers == [0, 3 * PIECE_BYTES]


class Quiet(WatchOutlet):
    """Nobody is to be woken."""

    def responses_ready(self) -> None:
        return


def told(member: Member, stream: WatchStream) -> list[WatchResponse]:
    """Everything that the stream's watchers hear until they are up to date."""
    while member.watch_hub.unsynced_count:
        member.watch_hub.catch_up()
    return stream.take_responses()


@on_loop
async def test_watchers_hear_what_the_snapshot_skipped_from_its_history(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SETTINGS) as three:
        away = await leave_behind(three)
        stream = three.members[away].watch_hub.open_stream(Quiet())
        three.members[away].watch_hub.create(stream, b"0", b"9")
        stream.take_responses()
        three.cut.clear()
        await until(lambda: bool(three.witnesses[away].replaced))
        responses = told(three.members[away], stream)
        keys = [event.kv.key for response in responses for event in response.events]
        assert keys == [b"%d" % number for number in range(50) if number != 9]


@on_loop
async def test_watchers_hear_that_what_the_snapshot_skipped_was_compacted(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SETTINGS) as three:
        away = await leave_behind(three)
        stream = three.members[away].watch_hub.open_stream(Quiet())
        three.members[away].watch_hub.create(stream, b"0", b"9")
        stream.take_responses()
        leader = await three.leader()
        compacted = leader.revision()
        await decide(leader, Compaction(compacted))
        three.cut.clear()
        await until(lambda: bool(three.witnesses[away].replaced))
        (response,) = told(three.members[away], stream)
        assert (response.canceled, response.compact_revision) == (True, compacted)


class LittleRoom(OsFileOps):
    """A disk on which there is room for the log only, until somebody makes more."""

    def __init__(self) -> None:
        super().__init__()
        self.is_full = True

    def free_bytes(self, path: Path) -> int:
        return 0 if self.is_full else super().free_bytes(path)


@on_loop
async def test_a_member_without_room_is_asked_again_later(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SETTINGS) as three:
        away = await leave_behind(three)
        await three.stop(away)
        disk = LittleRoom()
        member = await three.start(away, disk)
        three.cut.clear()
        await until(lambda: three.refused > 0)
        await write(await three.leader(), 5, b"the others serve")
        assert b"4" in contents(await three.leader())
        assert contents(member) == {b"before": b""}
        disk.is_full = False
        await caught_up(three, away)


@on_loop
async def test_nothing_takes_the_place_of_a_snapshot_that_the_log_is_about_to_name(tmp_path: Path) -> None:
    """A newer one, of another leader, would remove the files of the state that the log leads to after a crash."""
    async with ensemble(tmp_path, SETTINGS) as three:
        away = await leave_behind(three)
        await three.stop(away)
        disk = FaultyFileOps()
        member = await three.start(away, disk)
        three.cut.clear()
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
        await caught_up(three, away)


@on_loop
async def test_the_end_of_a_snapshot_that_comes_to_a_member_that_stops_is_refused(tmp_path: Path) -> None:
    """The way to the peers ends after the member, which may have a checkpoint to write."""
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
    """Before each change of names and each write of the log, a copy of the directory as a killed process leaves it."""

    def __init__(self, data_dir: Path, copies: Path) -> None:
        super().__init__()
        self._data_dir: Final = data_dir
        self._copies: Final = copies
        self.copies: Final[list[tuple[str, Path]]] = []
        self.is_on = False
        self._lock: Final = Lock()
        """Several threads change names."""

    def _copy(self, step: str) -> None:
        if self.is_on:
            target = self._copies / str(len(self.copies))
            shutil.copytree(self._data_dir, target)
            self.copies.append((step, target))

    def rename(self, source: Path, target: Path) -> None:
        with self._lock:
            self._copy(f"{source.name} becomes {target.name}")
            super().rename(source, target)

    def unlink(self, path: Path) -> None:
        with self._lock:
            self._copy(f"{path.name} goes")
            super().unlink(path)

    def write_synced(self, descriptor: int, data: bytes, offset: int) -> None:
        with self._lock:
            self._copy("the log is written")
            super().write_synced(descriptor, data, offset)


@on_loop
async def test_a_member_killed_at_any_step_of_an_installation_starts_and_catches_up(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SETTINGS) as three:
        away = await leave_behind(three, b"small")
        await three.stop(away)
        disk = CopyingFileOps(tmp_path / away, tmp_path / "copies")
        await three.start(away, disk)
        disk.is_on = True
        three.cut.clear()
        await until(lambda: bool(three.witnesses[away].replaced))
        await until(lambda: disk.copies[-1][0] == "former.mdb goes")
        disk.is_on = False
        await three.stop(away)
        steps = [step for step, _ in disk.copies]
        assert steps.index("data.mdb becomes data.mdb") < steps.index("data.mdb becomes former.mdb")
        resumed = 0
        for _, copy in disk.copies:
            # Leaders of a new term know nothing of what this member had acknowledged after the copy was made.
            for name in list(three.members):
                await three.stop(name)
                await three.start(name)
            member = await three.start(away, data_dir=copy)
            resumed += member.recovery_report.applied_index > 50
            await caught_up(three, away)
            await three.stop(away)
        assert resumed > 3, "from where the log named the snapshot on, it was there at the start"


@on_loop
async def test_a_copy_that_nobody_reads_makes_room_for_a_newcomer_s(tmp_path: Path) -> None:
    """Members that join one after the other need a copy each: the older ones do not name them."""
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
        # The one who was refused has to pause, so another one asks.
        assert leader.snapshots.open_source(earlier[0]) is not None
