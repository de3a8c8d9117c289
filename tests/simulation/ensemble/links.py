"""The network between members. It loses, delays, duplicates and reorders messages, and has one-way partitions."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from itertools import combinations
from typing import Final

from etcdcore.member.ports import PeersPort
from etcdcore.raft.encoding import decode_message, encode_message
from etcdcore.raft.messages import Message
from etcdcore.snapshot.ports import SnapshotBroken
from etcdcore.types import MemberId
from tests.simulation.harness.server import MemberProcess
from tests.simulation.harness.world import World

DELAY_S: Final = (0.00005, 0.002)
LATE_S: Final = 0.3
PIECE_BYTES: Final = 4096
TRANSFER_TIMEOUT_S: Final = 1.0


class Links:
    """The links between all members. `blocked` holds the (sender, target) pairs that are partitioned."""

    def __init__(self, world: World) -> None:
        self.world: Final = world
        self.processes: Final[dict[MemberId, MemberProcess]] = {}
        self.blocked: Final[set[tuple[MemberId, MemberId]]] = set()
        self.loss = 0.0
        self.repetition = 0.0
        self.lateness = 0.0
        self.disturbed_count = 0
        """The number of messages that were lost, delayed or duplicated."""
        self.streams: Final = Streams(self)

    def heal(self) -> None:
        self.blocked.clear()
        self.loss = self.repetition = self.lateness = 0.0

    def isolate(self, group: set[MemberId], is_one_way: bool) -> None:
        """Blocks all messages from the group to the other members and, unless `is_one_way`, also those to the group."""
        for member_id in group:
            for other in set(self.processes) - group:
                self.blocked.add((member_id, other))
                if not is_one_way:
                    self.blocked.add((other, member_id))

    def is_partitioned(self, sender: MemberId, target: MemberId) -> bool:
        return (sender, target) in self.blocked

    def is_down(self, member_id: MemberId) -> bool:
        """Returns True if the member has no running process."""
        process = self.processes.get(member_id)
        return process is None or process.loop.is_dead or process.outcome is not None

    def deliver(self, sender: MemberId, target: MemberId, act: Callable[[MemberProcess], None]) -> bool:
        """Schedules `act` on the target's event loop, as the arrival of a message. Returns False if the message is
        lost.

        `act` is not called if the target has died before the arrival.
        """
        rng = self.world.rng
        if self.is_partitioned(sender, target) or (self.loss and rng.random() < self.loss):
            self.disturbed_count += 1
            return False
        delay_s = rng.uniform(*DELAY_S)
        if self.lateness and rng.random() < self.lateness:
            delay_s += rng.uniform(0, LATE_S)
            self.disturbed_count += 1

        def arrive() -> None:
            process = self.processes.get(target)
            if process is not None and not process.loop.is_dead and not self.is_partitioned(sender, target):
                process.loop.call_soon(lambda: act(process))

        self.world.after(delay_s, arrive)
        return True

    def send(self, message: Message) -> bool:
        data = encode_message(message)

        def receive(process: MemberProcess) -> None:
            process.member.inbox.messages_received([decode_message(data)])

        if self.repetition and self.world.rng.random() < self.repetition:
            self.disturbed_count += 1
            self.deliver(message.sender, message.target, receive)
        return self.deliver(message.sender, message.target, receive)


class Streams:
    """The simulated TCP connections between the ZooKeeper servers of an ensemble.

    Bytes arrive once and in order. When a connection breaks, both sides are notified before any later bytes arrive. A
    partition in either direction breaks a connection, and so does the death of a process. Packet loss only delays
    bytes, as with TCP retransmission.
    """

    def __init__(self, links: Links) -> None:
        self._links: Final = links
        self._due_s: Final[dict[tuple[MemberId, MemberId], float]] = {}
        self._breaks: Final[dict[frozenset[MemberId], int]] = {}
        self._notified_breaks: Final[dict[tuple[MemberId, MemberId], int]] = {}
        """How many broken connections each side has been notified of.

        Bytes that were sent before the latest notification are lost.
        """

    def send(self, sender: MemberId, target: MemberId, data: bytes) -> bool:
        links, world = self._links, self._links.world
        if sender == target:
            return False  # No member has a connection to itself.
        pair = frozenset((sender, target))
        if self._is_broken(sender, target):
            self._break(pair)
            return False
        number = self._notified_breaks.get((sender, target), 0)
        delay_s = world.rng.uniform(*DELAY_S)
        if links.loss and world.rng.random() < links.loss:
            delay_s += world.rng.uniform(0, LATE_S)
        due_s = max(self._due_s.get((sender, target), 0.0), world.now_s + delay_s)
        self._due_s[sender, target] = due_s

        def arrive() -> None:
            if number != self._breaks.get(pair, 0):
                return
            if self._is_broken(sender, target):
                self._break(pair)
                return
            process = links.processes[target]
            process.loop.call_soon(lambda: process.member.inbox.data_received(sender, data))

        world.after(due_s - world.now_s, arrive)
        return True

    def break_all(self) -> None:
        """Breaks every connection between servers once. The servers can reconnect immediately."""
        for pair in combinations(sorted(self._links.processes), 2):
            self._break(frozenset(pair))

    def _is_broken(self, sender: MemberId, target: MemberId) -> bool:
        links = self._links
        return links.is_down(target) or links.is_partitioned(sender, target) or links.is_partitioned(target, sender)

    def _break(self, pair: frozenset[MemberId]) -> None:
        """Breaks the connection between two servers, and notifies both before any later bytes arrive."""
        number = self._breaks[pair] = self._breaks.get(pair, 0) + 1
        for member_id in pair:
            process = self._links.processes.get(member_id)
            (other,) = pair - {member_id}
            if process is not None and not process.loop.is_dead:
                process.loop.call_soon(self._notify_break, process, member_id, other, number)
            else:
                self._notified_breaks[member_id, other] = number

    def _notify_break(self, process: MemberProcess, member_id: MemberId, other: MemberId, number: int) -> None:
        self._notified_breaks[member_id, other] = number
        process.member.inbox.peer_lost(other)

    def process_died(self, member_id: MemberId) -> None:
        """Breaks all connections of a server whose process has died."""
        for other in self._links.processes:
            if other != member_id:
                self._break(frozenset((member_id, other)))


class SimPeers(PeersPort):
    """One member's peer transport over the simulated links."""

    def __init__(self, links: Links, process: MemberProcess) -> None:
        self._links: Final = links
        self._process: Final = process

    def send(self, messages: Sequence[Message]) -> None:
        process = self._process
        for message in messages:
            if message.snapshot is not None:
                process.loop.create_task(_send_snapshot(self._links, process, message), name="snapshot")
            elif not self._links.send(message) and self._links.world.rng.random() < 0.1:
                process.loop.call_soon(process.member.inbox.peer_unreachable, message.target)

    def connected_s(self, member_id: MemberId) -> float:
        """Reports a member as disconnected only if its process has ended. A partitioned link merely falls silent."""
        return -1.0 if self._links.is_down(member_id) else float("inf")

    def send_data(self, member_id: MemberId, data: bytes) -> bool:
        return self._links.streams.send(self._process.member.member_id, member_id, data)


class _Receipt:
    """The receiving end of one snapshot transfer. A task writes and acknowledges each piece of the snapshot."""

    def __init__(self, links: Links, process: MemberProcess, message: Message, notify: Callable[[int], None]) -> None:
        self._links: Final = links
        self._process: Final = process
        self._message: Final = message
        self._notify: Final = notify
        self.pieces: Final[asyncio.Queue[bytes]] = asyncio.Queue()
        process.loop.create_task(self._receive(), name="snapshot_receipt")

    def _answer(self, offset: int) -> None:
        message = self._message
        self._links.deliver(message.target, message.sender, lambda process: self._notify(offset))

    async def _receive(self) -> None:
        sink = self._process.member.snapshots.open_sink(self._message)
        if sink is None:
            self._answer(-1)
            return
        try:
            self._answer(sink.offset)
            async with asyncio.timeout(TRANSFER_TIMEOUT_S * 10):
                while data := await self.pieces.get():
                    await sink.write(data)
                    self._answer(sink.offset)
                await sink.finish()
            self._process.member.inbox.messages_received([decode_message(encode_message(self._message))])
            self._answer(sink.offset)
        except (SnapshotBroken, TimeoutError):
            return  # The sender gets no acknowledgement and times out.
        finally:
            sink.close()


async def _send_snapshot(links: Links, process: MemberProcess, message: Message) -> None:
    """Sends a snapshot piece by piece. A lost piece aborts the transfer."""
    source = process.member.snapshots.open_source(message)
    is_delivered = False
    if source is not None:
        offsets: asyncio.Queue[int] = asyncio.Queue()
        receipts: list[_Receipt] = []
        travelling = source.message

        def begin(target: MemberProcess) -> None:
            receipts.append(_Receipt(links, target, travelling, offsets.put_nowait))

        def bring(data: bytes) -> Callable[[MemberProcess], None]:
            return lambda target: receipts[0].pieces.put_nowait(data)

        try:
            links.deliver(message.sender, message.target, begin)
            async with asyncio.timeout(TRANSFER_TIMEOUT_S * 10):
                while not is_delivered:
                    async with asyncio.timeout(TRANSFER_TIMEOUT_S):
                        offset = await offsets.get()
                    if offset < 0:
                        break
                    data = await source.read(offset, PIECE_BYTES)
                    links.deliver(message.sender, message.target, bring(data))
                    if not data:
                        async with asyncio.timeout(TRANSFER_TIMEOUT_S * 5):
                            await offsets.get()
                        is_delivered = True
        except (SnapshotBroken, TimeoutError):
            is_delivered = False
        finally:
            source.close()
    process.member.inbox.snapshot_sent(message.target, is_delivered)
