"""A round of load from ZooKeeper clients, whose history is checked at the end.

    create a root -> run clients under faults -> heal the cluster -> dead sessions expire -> check

A round's znodes are not deleted, so later rounds run on a larger tree.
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
from integration.faults.clients import TIMEOUT_MS, Address, Connector, RealClient, RealTime
from integration.faults.judge import judge_history
from tests.simulation.harness.zookeeper.checkers import check_final
from tests.simulation.harness.zookeeper.history import Broken, History, Kind
from tests.simulation.harness.zookeeper.traffic import Traffic
from tests.waiting import until

READER_TIMEOUT_S = 60.0
CLIENTS: Final = 5
PENDING_MAX: Final = 8
REQUEST_GAP_S: Final = (0.002, 0.04)
LARGE_WRITE_COUNT: Final = 24
LARGE_BYTES: Final = 250_000
OUTLIVED_S_MAX: Final = 120.0
"""How long an ephemeral may outlive its session's timeout. The limit is generous because the machine may be busy. The
run reports the measured time.
"""


class Load(ABC):
    """A group of ZooKeeper or etcd clients that send requests while faults are injected.

    The `server` parameters are IP addresses.
    """

    outlived_s = 0.0
    """The longest time that an ephemeral outlived its session's timeout."""

    def __init__(self, rng: Random) -> None:
        self.time: Final = RealTime(asyncio.get_running_loop(), rng)

    @abstractmethod
    async def begin(self) -> None:
        """Creates the initial data and starts the clients."""

    @abstractmethod
    def in_flight(self, server: str) -> int:
        """Returns the number of requests in flight to `server`."""

    @abstractmethod
    def kill_client(self, server: str) -> str:
        """Kills and replaces a client that waits for a reply from `server`. Returns a description, or "" if there is
        none.
        """

    @abstractmethod
    def write_large_values(self) -> None:
        """Writes large values, to use up the servers' preallocated disk space."""

    def write_gap_s(self, since_s: float) -> float:
        """Returns the longest time after `since_s` in which no client had a write acknowledged."""
        return 0.0

    @abstractmethod
    async def wait_progress(self) -> None:
        """Waits until every client has a reply to a request sent after this call."""

    @abstractmethod
    async def settle(self) -> None:
        """Stops sending requests, waits for pending replies and for killed clients' sessions to expire, and checks the
        data.
        """

    @abstractmethod
    def judge(self, folder: Path) -> int:
        """Raises if the history is invalid. Returns the number of operations that porcupine verified."""

    @abstractmethod
    def operation_count(self) -> int:
        """Returns the number of operations so far."""

    @abstractmethod
    def stop(self) -> None:
        """Stops all clients."""


class ZooKeeperLoad(Load):
    """ZooKeeper clients that share znodes below `root`.

    `latest_reads` are the kinds of read that must show every earlier acknowledged write. `shares_zxids` is True if the
    servers may give several writes the same zxid.
    """

    def __init__(
        self,
        group: asyncio.TaskGroup,
        addresses: Sequence[Address],
        root: str,
        rng: Random,
        latest_reads: frozenset[Kind],
        shares_zxids: bool,
    ) -> None:
        self._latest_reads: Final = latest_reads
        super().__init__(rng)
        self.connector: Final = Connector(group, addresses, rng)
        self.history: Final = History(shares_zxids=shares_zxids)
        self.traffic: Final = Traffic(rng, root)
        self.clients: Final[list[RealClient]] = []
        self._addresses: Final = addresses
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
        await until(lambda: first.pending_count == 0, what="the initial znodes exist", poll_s=0.02)
        while len(self.clients) < CLIENTS:
            self._add_client()
        self._is_loading = True

    def _add_client(self) -> RealClient:
        self._client_count += 1
        client = RealClient(self.time, self.connector, self.history, f"client{self._client_count}")
        self.clients.append(client)
        self.time.after(0.0, lambda: self._act(client))
        return client

    def _act(self, client: RealClient) -> None:
        if client.is_dead:
            return
        if self._is_loading and client.is_connected and not client.is_paused and client.pending_count < PENDING_MAX:
            self.traffic.one_request(client)
        self.time.after(self.time.rng.uniform(*REQUEST_GAP_S), lambda: self._act(client))

    @property
    def alive(self) -> list[RealClient]:
        """The clients that have not been killed."""
        return [client for client in self.clients if not client.is_dead]

    def in_flight(self, server: str) -> int:
        return sum(client.pending_count for client in self.alive if client.server == server)

    def kill_client(self, server: str) -> str:
        waiting = [client for client in self.alive if client.server == server and client.pending_count]
        if not waiting:
            return ""
        client = waiting[0]
        seen = f"{client.name} had {client.pending_count} requests in flight"
        self.time.rng.choice((client.stop, client.leave))()
        self._add_client()
        return seen

    def write_large_values(self) -> None:
        client = next((client for client in self.alive if client.is_connected), None)
        if client is None or client.pending_count > PENDING_MAX:
            return
        for _ in range(LARGE_WRITE_COUNT):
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
                continue  # A session ended during the read, so the tree may be from before or after that.
            left = {path: owner for path, (_, _, owner) in tree.items() if owner and owner not in sessions}
            if not left:
                break
            self.outlived_s = max(self.time.now_s - began_s - TIMEOUT_MS / 1000, 0.0)
            if self.outlived_s > OUTLIVED_S_MAX:
                raise Broken(f"{left} still exist {self.outlived_s:.0f} s after their sessions timed out")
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
        self.connector.close()

    def _connect_reader(self) -> RawClient:
        """Opens a session on the first server. Retries, because on a busy machine that server may be in an election."""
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
        """Returns the data, mzxid and ephemeral owner of the root and of every znode below it."""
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
