"""A leader that leaves, or whose disk stands still, hands over; followers serve linearizable reads."""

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
async def test_a_leader_that_stops_is_followed_at_once_by_one_that_has_all(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}) as three:
        leader = await three.leader()
        term = leader.term
        other = next(member for member in three.members.values() if member is not leader)
        last = submit(leader, Put(b"last", b""))
        await three.stop(_name_of(three, leader))
        assert isinstance(await last.future, PutResult)
        assert isinstance(await decide(other, Put(b"next", b"")), PutResult)
        assert other.term == term + 1, "one election, which the old leader has asked for"


class StallingDisk(OsFileOps):
    """Its syncs take as long as the test wants."""

    def __init__(self) -> None:
        super().__init__()
        self.goes_on = Event()
        self.goes_on.set()

    def write_synced(self, descriptor: int, data: bytes, offset: int) -> None:
        self.goes_on.wait(60)
        super().write_synced(descriptor, data, offset)


@on_loop
async def test_a_leader_whose_disk_stalls_hands_over(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}, "") as three:
        disks = {name: StallingDisk() for name in "abc"}
        for name, disk in disks.items():
            await three.start(name, disk)
        leader = await three.leader()
        name = _name_of(three, leader)
        disks[name].goes_on.clear()
        try:
            put = submit(leader, Put(b"k", b""))
            await until(lambda: any(witness.is_writer for other, witness in three.witnesses.items() if other != name))
        finally:
            disks[name].goes_on.set()
        assert isinstance(await put.future, PutResult)


@on_loop
async def test_every_member_answers_barriers_with_all_that_was_decided_before(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}) as three:
        leader = await three.leader()
        for number in range(10):
            await decide(leader, Put(b"k", b"%d" % number))
            for member in three.members.values():
                barrier = Answer()
                member.read_index(barrier)
                revision = await barrier.future
                assert isinstance(revision, int) and revision >= number + 2 and member.revision() >= revision
