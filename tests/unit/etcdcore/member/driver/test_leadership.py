"""Tests that a leader hands over when it stops or its disk stalls, and that followers serve linearizable reads."""

from pathlib import Path
from threading import Event

from etcdcore import Member, Put, PutResult
from etcdcore.storage.file_ops import OsFileOps
from tests.unit.etcdcore.member.ensemble import Ensemble, ensemble
from tests.unit.etcdcore.member.fakes import Answer, decide, on_loop, submit
from tests.waiting import until


def _name_of(three: Ensemble, member: Member) -> str:
    return next(name for name, one in three.members.items() if one is member)


@on_loop
async def test_a_stopping_leader_hands_over_to_an_up_to_date_follower(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}) as three:
        leader = await three.leader()
        term = leader.term
        other = next(member for member in three.members.values() if member is not leader)
        last = submit(leader, Put(b"last", b""))
        await three.stop(_name_of(three, leader))
        assert isinstance(await last.future, PutResult)
        assert isinstance(await decide(other, Put(b"next", b"")), PutResult)
        assert other.term == term + 1, "the only election is the leadership transfer"


class StallingDisk(OsFileOps):
    """Blocks synced writes while `may_write` is clear."""

    def __init__(self) -> None:
        super().__init__()
        self.may_write = Event()
        self.may_write.set()

    def write_synced(self, descriptor: int, data: bytes, offset: int) -> None:
        self.may_write.wait(60)
        super().write_synced(descriptor, data, offset)


@on_loop
async def test_a_leader_whose_disk_stalls_hands_over(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}, "") as three:
        disks = {name: StallingDisk() for name in "abc"}
        for name, disk in disks.items():
            await three.start(name, disk)
        leader = await three.leader()
        name = _name_of(three, leader)
        disks[name].may_write.clear()
        try:
            put = submit(leader, Put(b"k", b""))
            await until(lambda: any(listener.is_writer for other, listener in three.recorders.items() if other != name))
        finally:
            disks[name].may_write.set()
        assert isinstance(await put.future, PutResult)


@on_loop
async def test_a_barrier_on_any_member_covers_every_earlier_write(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}) as three:
        leader = await three.leader()
        for number in range(10):
            await decide(leader, Put(b"k", b"%d" % number))
            for member in three.members.values():
                barrier = Answer()
                member.read_index(barrier)
                revision = await barrier.future
                assert isinstance(revision, int) and revision >= number + 2 and member.revision() >= revision
