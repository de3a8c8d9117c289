"""A round of load from ZooKeeper clients: they come and go, and at the end everything that they saw is judged.

    a root of its own -> clients under faults -> all is whole again -> dead sessions end -> judged

A round's nodes stay where they are, so later rounds run on a tree that has grown.
"""

from __future__ import annotations

import asyncio
import time
from abc import ABC, abstractmethod
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path
from random import Random
from typing import Final

from integration.conformance.client import wire
from integration.conformance.client.frame_socket import Closed
from integration.conformance.client.raw_client import RawClient
from integration.faults.clients import TIMEOUT_MS, Address, Doors, RealClient, RealTime
from integration.faults.judge import judge_history
from tests.simulation.harness.zookeeper.checkers import check_final
from tests.simulation.harness.zookeeper.history import Broken, History, Kind
from tests.simulation.harness.zookeeper.traffic import Traffic
from tests.waiting import until

READER_TIMEOUT_S = 60.0
CLIENTS: Final = 5
PENDING_MAX: Final = 8
PACE_S: Final = (0.002, 0.04)
MUCH: Final = 24
LARGE_BYTES: Final = 250_000
OUTLIVED_S_MAX: Final = 120.0
"""How long an ephemeral may be there after its session's timeout. Generous, since the machine may be busy: what it
took is in the run's figures."""


class Load(ABC):
    """What the faults and the run need of clients, whatever they speak. Servers are named by their addresses."""

    outlived_s = 0.0
    """The longest time that something was there after its owner's time was over."""

    def __init__(self, rng: Random) -> None:
        self.time: Final = RealTime(asyncio.get_running_loop(), rng)

    @abstractmethod
    async def begin(self) -> None:
        """The scene is set and everybody works."""

    @abstractmethod
    def in_flight(self, server: str) -> int:
        """Requests on their way to a server."""

    @abstractmethod
    def kill_client(self, server: str) -> str:
        """One that waits for this server dies, and another comes; what was seen."""

    @abstractmethod
    def write_much(self) -> None:
        """More than servers have in reserve on their disks."""

    def write_gap_s(self, since_s: float) -> float:
        """The longest time since then without a write that was answered, whoever asked."""
        return 0.0

    @abstractmethod
    async def wait_progress(self) -> None:
        """Until everybody has been answered a request that was sent from now on."""

    @abstractmethod
    async def settle(self) -> None:
        """No more requests; what is on its way is answered, and what has lost its owner goes. Looks at what is left."""

    @abstractmethod
    def judge(self, folder: Path) -> int:
        """Raises what is wrong with the histories; of how many operations porcupine found the order."""

    @abstractmethod
    def operation_count(self) -> int:
        """So far."""

    @abstractmethod
    def stop(self) -> None:
        """All clients end."""


class ZooKeeperLoad(Load):
    """Clients that share nodes below `root`. `latest_reads`: those that show every write answered before them.
    `shares_zxids`: as `History` has it."""

    def __init__(
        self,
        group: asyncio.TaskGroup,
        doors: Sequence[Address],
        root: str,
        rng: Random,
        latest_reads: frozenset[Kind],
        shares_zxids: bool,
    ) -> None:
        self._latest_reads: Final = latest_reads
        super().__init__(rng)
        self.doors: Final = Doors(group, doors, rng)
        self.history: Final = History(shares_zxids=shares_zxids)
        self.traffic: Final = Traffic(rng, root)
        self.clients: Final[list[RealClient]] = []
        self._addresses: Final = doors
        self._is_loading = False
        self._client_count = 0
        self._large_count = 0

    # --- clients ---

    async def begin(self) -> None:
        first = self._add_client()
        await until(lambda: first.is_connected, what="the first client connects", poll_s=0.02)
        if self.traffic.root:
            first.create(self.traffic.root, b"")
        self.traffic.create_znodes(first)
        await until(lambda: first.pending_count == 0, what="the scene is set", poll_s=0.02)
        while len(self.clients) < CLIENTS:
            self._add_client()
        self._is_loading = True

    def _add_client(self) -> RealClient:
        self._client_count += 1
        client = RealClient(self.time, self.doors, self.history, f"client{self._client_count}")
        self.clients.append(client)
        self.time.after(0.0, lambda: self._act(client))
        return client

    def _act(self, client: RealClient) -> None:
        if client.is_dead:
            return
        if self._is_loading and client.is_connected and not client.is_paused and client.pending_count < PENDING_MAX:
            self.traffic.one_request(client)
        self.time.after(self.time.rng.uniform(*PACE_S), lambda: self._act(client))

    @property
    def alive(self) -> list[RealClient]:
        """Those whose process lives."""
        return [client for client in self.clients if not client.is_dead]

    def in_flight(self, server: str) -> int:
        return sum(client.pending_count for client in self.alive if client.server == server)

    def kill_client(self, server: str) -> str:
        waiting = [client for client in self.alive if client.server == server and client.pending_count]
        if not waiting:
            return ""
        client = waiting[0]
        seen = f"{client.name} had {client.pending_count} requests on their way"
        self.time.rng.choice((client.stop, client.leave))()
        self._add_client()
        return seen

    def write_much(self) -> None:
        client = next((client for client in self.alive if client.is_connected), None)
        if client is None or client.pending_count > PENDING_MAX:
            return
        for _ in range(MUCH):
            self._large_count += 1
            client.create(f"{self.traffic.root}/large{self._large_count}", bytes(LARGE_BYTES))

    def write_gap_s(self, since_s: float) -> float:
        answered = [done.returned_s for done in self.history.acknowledged_writes() if done.returned_s > since_s]
        moments = [since_s, *sorted(answered), self.time.now_s]
        return max(after - before for before, after in pairwise(moments))

    async def wait_progress(self) -> None:
        now_s = self.time.now_s
        waiting = set(self.alive)

        def are_answered() -> bool:
            waiting.intersection_update(self.alive)
            for client in list(waiting):
                if client.session is not None and client.is_connected and client.session.last_sent_s > now_s:
                    waiting.discard(client)
            return not waiting

        await until(are_answered, what="every client is answered again", poll_s=0.02)

    # --- the end ---

    async def settle(self) -> None:
        self._is_loading = False
        for client in self.alive:
            client.is_paused = False
        await until(
            lambda: all(client.is_connected and client.pending_count == 0 for client in self.alive),
            what="clients are connected and answered",
            poll_s=0.02,
        )
        began_s = self.time.now_s
        while True:
            sessions = self._sessions()
            tree = await asyncio.to_thread(self._read_tree)
            await self.wait_progress()
            if sessions != self._sessions():
                continue  # one has ended meanwhile, so the tree may be that of before or after
            left = {path: owner for path, (_, _, owner) in tree.items() if owner and owner not in sessions}
            if not left:
                break
            self.outlived_s = max(self.time.now_s - began_s - TIMEOUT_MS / 1000, 0.0)
            if self.outlived_s > OUTLIVED_S_MAX:
                raise Broken(f"{left} are there {self.outlived_s:.0f} s after their sessions were over")
            await asyncio.sleep(0.2)
        check_final(self.history, tree, sessions)

    def _sessions(self) -> set[int]:
        return {client.session.session_id for client in self.alive if client.session is not None}

    def judge(self, folder: Path) -> int:
        return judge_history(self.history, self.traffic.registers, self._latest_reads, folder)

    def operation_count(self) -> int:
        return len(self.history.operations)

    def stop(self) -> None:
        for client in self.alive:
            client.stop()
        self.doors.close()

    def _connect_reader(self) -> RawClient:
        """Opens a session on the first server. On a busy machine that server may be in an election."""
        host, port = self._addresses[0]
        deadline_s = time.monotonic() + READER_TIMEOUT_S
        while True:
            reader = RawClient(port, host)
            try:
                reader.connect()
            except Closed:
                reader.drop()
                if time.monotonic() > deadline_s:
                    raise
                time.sleep(0.2)
            else:
                return reader

    def _read_tree(self) -> dict[str, tuple[bytes, int, int]]:
        """Every node below the root: data, mzxid and the session that owns it."""
        reader = self._connect_reader()
        try:
            reader.ok(wire.SYNC, wire.buffer(self.traffic.root.encode() or b"/"))
            tree: dict[str, tuple[bytes, int, int]] = {}
            level = [self.traffic.root]
            while level:
                path = level.pop()
                data, stat = reader.get_data(path)
                tree[path] = (data or b"", stat.mzxid, stat.owner)
                if stat.child_count:
                    level += [f"{path}/{name}" for name in reader.children(path)]
            reader.close_session()
            return tree
        finally:
            reader.drop()
