"""Runs several members on one event loop and delivers or drops their messages and snapshots without sockets."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

from etcdcore import Member
from etcdcore.config.initial_cluster import InitialMember
from etcdcore.member.ports import PeersPort
from etcdcore.raft.encoding import decode_message, encode_message
from etcdcore.raft.messages import Message
from etcdcore.snapshot.ports import SnapshotBroken
from etcdcore.storage.file_ops import FileOps
from etcdcore.types import MemberId, Term
from tests.unit.etcdcore.member.fakes import Recorder, quick_config
from tests.waiting import until

PIECE_BYTES = 4096
SLOW_ELECTIONS: Final[dict[str, float]] = {"election_ticks": 30}
"""Settings with a long election timeout, so that a busy test machine causes no election."""


class WriterRecorder(Recorder):
    """A `Recorder` that also records the revisions of installed snapshots, and `is_writer`.

    `is_writer` is True while the member is the leader and has applied all entries of earlier terms.
    """

    def __init__(self) -> None:
        super().__init__()
        self.is_writer = False
        self.replaced: Final[list[int]] = []

    def leadership_changed(self, leader_id: MemberId, term: Term, is_writer: bool) -> None:
        self.is_writer = is_writer

    def state_replaced(self, revision: int) -> None:
        self.replaced.append(revision)


class Peers(PeersPort):
    """One member's fake transport, which passes every message to the `Ensemble` for delivery."""

    def __init__(self, ensemble: "Ensemble", name: str) -> None:
        self._ensemble: Final = ensemble
        self._name: Final = name

    def send(self, messages: Sequence[Message]) -> None:
        for message in messages:
            self._ensemble.carry(message)

    def connected_s(self, member_id: MemberId) -> float:
        return self._ensemble.connected_s.get(member_id, float("inf"))

    def send_data(self, member_id: MemberId, data: bytes) -> bool:
        return self._ensemble.carry_data(self._name, member_id, data)


class Ensemble:
    """A cluster of in-process members, by name. A member whose name is in `isolated` neither sends nor receives."""

    def __init__(self, path: Path, group: asyncio.TaskGroup, names: str, settings: dict[str, float]) -> None:
        self._path: Final = path
        self._group: Final = group
        self._initial_members: Final = tuple(InitialMember(name, (f"http://{name}:2380",)) for name in names)
        self._settings: Final = settings
        self.members: Final[dict[str, Member]] = {}
        self.recorders: Final[dict[str, WriterRecorder]] = {}
        self.isolated: Final[set[str]] = set()
        self.lost: list[int] = []
        """Raft message types to drop. Each item drops the next message of that type."""
        self.connected_s: Final[dict[int, float]] = {}
        """How long each member has been connected. A member that is not listed has always been connected."""
        self.breaks_after: list[int] = []
        """Each item makes one snapshot transfer break after that many pieces."""
        self.transfers: Final[list[int]] = []
        """The starting offset of each snapshot transfer."""
        self.refused = 0
        """The number of snapshots that the receiver refused, for example for lack of space."""

    async def start(self, name: str, file_ops: FileOps | None = None, data_dir: Path | None = None) -> Member:
        config = quick_config(
            data_dir or self._path / name,
            name=name,
            founders=self._initial_members,
            tick_ms=20,
            **self._settings,
        )
        member = Member.open(config, file_ops, connect=lambda _: Peers(self, name))
        self.members[name] = member
        listener = self.recorders[name] = WriterRecorder()
        member.subscribe(listener)
        self._group.create_task(member.serve(), name=name)
        return member

    async def stop(self, name: str) -> None:
        await self.members[name].stop()
        del self.members[name]

    async def leader(self) -> Member:
        """Waits for a leader that accepts commands, and returns it."""
        await until(lambda: self._find_leader() is not None)
        found = self._find_leader()
        assert found is not None
        return found

    def _find_leader(self) -> Member | None:
        for name, member in self.members.items():
            if name not in self.isolated and member.is_leader and self.recorders[name].is_writer:
                return member
        return None

    def _name_of(self, member_id: MemberId) -> str:
        return next((name for name, member in self.members.items() if member.member_id == member_id), "")

    def carry_data(self, sender: str, target_id: MemberId, data: bytes) -> bool:
        """Delivers application data, not a Raft message, to a member. Returns False if that member is unreachable."""
        target = self._name_of(target_id)
        if not target or {sender, target} & self.isolated:
            return False
        asyncio.get_running_loop().call_soon(
            self.members[target].inbox.data_received, self.members[sender].member_id, data
        )
        return True

    def carry(self, message: Message) -> None:
        sender, target = self._name_of(message.sender), self._name_of(message.target)
        if not sender or not target or {sender, target} & self.isolated:
            if message.snapshot is not None and sender:
                asyncio.get_running_loop().call_soon(self.members[sender].inbox.snapshot_sent, message.target, False)
            return
        if message.kind in self.lost:
            self.lost.remove(message.kind)
            return
        if message.snapshot is not None:
            self._group.create_task(self._carry_snapshot(self.members[sender], self.members[target], message))
            return
        copy = decode_message(encode_message(message))
        asyncio.get_running_loop().call_soon(self.members[target].inbox.messages_received, [copy])

    async def _carry_snapshot(self, sender: Member, target: Member, message: Message) -> None:
        source = sender.snapshots.open_source(message)
        is_delivered = False
        if source is not None:
            sink = target.snapshots.open_sink(source.message)
            try:
                if sink is not None:
                    self.transfers.append(sink.offset)
                    left = self.breaks_after.pop(0) if self.breaks_after else -1
                    while left and (data := await source.read(sink.offset, PIECE_BYTES)):
                        await sink.write(data)
                        left -= 1
                    if left:
                        await sink.finish()
                        target.inbox.messages_received([decode_message(encode_message(source.message))])
                        is_delivered = True
                else:
                    self.refused += 1
            except SnapshotBroken:
                self.refused += 1
            finally:
                source.close()
                if sink is not None:
                    sink.close()
        sender.inbox.snapshot_sent(target.member_id, is_delivered)


@asynccontextmanager
async def ensemble(path: Path, settings: dict[str, float], names: str = "abc") -> AsyncIterator[Ensemble]:
    """Starts one member for each letter in `names`, and stops the running members on exit."""
    async with asyncio.TaskGroup() as group:
        made = Ensemble(path, group, names, settings)
        for name in names:
            await made.start(name)
        try:
            yield made
        finally:
            for name in list(made.members):
                await made.stop(name)
