"""A round of load from etcd clients: puts, conditional puts and reads on a few keys, and one watch over all of them.

Each client uses one member at a time and switches after an error. An unanswered write may have taken effect. Porcupine
checks each key. The watch must deliver every acknowledged put once and in order.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from random import Random
from typing import Final

from etcdcore.client import Client, EtcdError, connect, requests
from integration.faults.clients import Address
from integration.faults.judge import ANY, Call, require_linearizable
from integration.faults.load import LARGE_BYTES, LARGE_WRITE_COUNT, Load
from integration.faults.members import ETCD_PORT
from integration.faults.upkeep import retry_until_accepted
from tests.simulation.harness.zookeeper.history import Broken
from tests.waiting import until

CLIENTS: Final = 4
KEYS: Final = 4
CALL_S_MAX: Final = 3.0
REQUEST_GAP_S: Final = (0.002, 0.04)
SWITCH_PROBABILITY: Final = 0.05
"""The probability that a client switches to a random member before a request."""


class _Worker:
    """The state of one etcd client: the member that it is connected to, and the send time of its pending request."""

    def __init__(self, number: int) -> None:
        self.number: Final = number
        self.server = ""
        self.called_s: float | None = None
        self.answered_s = 0.0
        """The send time of the last answered request."""
        self.task: asyncio.Task[None] | None = None


class EtcdLoad(Load):
    """The etcd clients that generate load during one round of faults. Their keys share a prefix."""

    def __init__(self, group: asyncio.TaskGroup, addresses: Sequence[Address], prefix: str, rng: Random) -> None:
        super().__init__(rng)
        self.calls: Final[list[Call]] = []
        self._revisions: Final[dict[tuple[str, int], str]] = {}
        """The value of each acknowledged put, by key and version."""
        self._events: Final[list[tuple[int, str, int, str]]] = []
        """The watch's events as (revision, key, version, value)."""
        self._group: Final = group
        self._prefix: Final = prefix
        self._rng: Final = rng
        self._workers: Final[list[_Worker]] = []
        self._clients: Final[dict[str, Client]] = {host: connect(f"{host}:{port}") for host, port in addresses}
        self._watching: asyncio.Task[None] | None = None
        self._number = 0
        self._is_loading = True

    async def begin(self) -> None:
        started = asyncio.Event()
        self._watching = self._group.create_task(self._watch(started), name="watch")
        await until(started.is_set, what="the watch has begun", poll_s=0.02)
        for _ in range(CLIENTS):
            self._add_client()

    def _add_client(self) -> None:
        worker = _Worker(len(self._workers) + 1)
        worker.task = self._group.create_task(self._work(worker), name=f"etcd client {worker.number}")
        self._workers.append(worker)

    async def _watch(self, started: asyncio.Event) -> None:
        """Records watch events until it is cancelled, and then closes all clients."""
        async with AsyncExitStack() as closing:
            for client in self._clients.values():
                await closing.enter_async_context(client)
            client = await closing.enter_async_context(connect([f"{host}:{ETCD_PORT}" for host in self._clients]))
            watch = await closing.enter_async_context(client.watch(self._prefix, prefix=True))
            started.set()
            async for response in watch:
                for event in response.events:
                    kv = event.kv
                    self._events.append((kv.mod_revision, kv.key.decode(), kv.version, kv.value.decode()))

    async def _work(self, worker: _Worker) -> None:
        servers = list(self._clients)
        worker.server = self._rng.choice(servers)
        while self._is_loading:
            if self._rng.random() < SWITCH_PROBABILITY:
                worker.server = self._rng.choice(servers)
            worker.called_s = self.time.now_s
            try:
                await self._one_request(worker, worker.called_s)
                worker.answered_s = worker.called_s
            except (EtcdError, TimeoutError):
                worker.server = self._rng.choice(servers)
            worker.called_s = None
            await asyncio.sleep(self._rng.uniform(*REQUEST_GAP_S))

    async def _one_request(self, worker: _Worker, called_s: float) -> None:
        """Sends one random request. A read is recorded only if it is answered. A write is always recorded."""
        client = self._clients[worker.server]
        key = f"{self._prefix}k{self._rng.randrange(KEYS)}"
        choice = self._rng.random()
        if choice < 0.4:
            got = await client.get(key, timeout_s=CALL_S_MAX)
            value, version = (got.kvs[0].value.decode(), got.kvs[0].version) if got.kvs else ("", 0)
            self._record(worker, key, value, called_s, version=version, is_write=False)
            return
        self._number += 1
        value = str(self._number)
        expected = ANY
        if choice > 0.7:
            known = [call for call in self.calls[-20:] if call.key == key and call.version != ANY]
            expected = known[-1].version if known else 0
        try:
            if expected == ANY:
                put = await client.put(key, value, prev_kv=True, timeout_s=CALL_S_MAX)
                version = put.prev_kv.version + 1
            else:
                compare = requests.version(key, "==", expected)
                done = await client.txn([compare], [requests.put(key, value)], timeout_s=CALL_S_MAX)
                if not done.succeeded:
                    self._record(worker, key, value, called_s, expected=expected, is_refused=True)
                    return
                version = expected + 1
        except BaseException:
            self.calls.append(Call(key, worker.number, True, value, _us(called_s), None, expected))
            raise
        self._record(worker, key, value, called_s, expected=expected, version=version)
        self._revisions[key, version] = value

    def _record(
        self,
        worker: _Worker,
        key: str,
        value: str,
        called_s: float,
        *,
        is_write: bool = True,
        expected: int = ANY,
        version: int = ANY,
        is_refused: bool = False,
    ) -> None:
        times = (_us(called_s), _us(self.time.now_s))
        self.calls.append(Call(key, worker.number, is_write, value, *times, expected, version, is_refused))

    # --- for the faults ---

    @property
    def _alive(self) -> list[_Worker]:
        return [worker for worker in self._workers if worker.task is not None and not worker.task.done()]

    def in_flight(self, server: str) -> int:
        return sum(worker.server == server and worker.called_s is not None for worker in self._alive)

    def kill_client(self, server: str) -> str:
        waiting = [worker for worker in self._alive if worker.server == server and worker.called_s is not None]
        if not waiting or waiting[0].task is None:
            return ""
        waiting[0].task.cancel()
        self._add_client()
        return f"etcd client {waiting[0].number} had a request in flight"

    def write_large_values(self) -> None:
        async def write(number: int) -> None:
            client = self._rng.choice(list(self._clients.values()))
            try:
                await client.put(f"large/{number % 4}", bytes(LARGE_BYTES), timeout_s=CALL_S_MAX)
            except EtcdError:
                return  # Errors are expected while the disk is full.

        for number in range(LARGE_WRITE_COUNT):
            self._group.create_task(write(number), name="large value")

    async def wait_progress(self) -> None:
        now_s = self.time.now_s
        await until(
            lambda: all(worker.answered_s > now_s for worker in self._alive),
            what="every etcd client is answered",
            poll_s=0.02,
        )

    # --- the end ---

    async def settle(self) -> None:
        self._is_loading = False
        await until(lambda: not self._alive, what="etcd's clients are answered", poll_s=0.02)
        last = f"{self._prefix}last"
        client = next(iter(self._clients.values()))
        done = await retry_until_accepted(lambda: client.put(last, "1", timeout_s=CALL_S_MAX))
        try:
            await until(
                lambda: any(event[1] == last for event in self._events),
                what="the watch has delivered every event",
                poll_s=0.02,
            )
        except AssertionError as error:
            raise Broken(f"{error}; it is at {self._events[-1:]}, the last put was at {done.header.revision}") from None

    def judge(self, folder: Path) -> int:
        self._check_watch()
        return require_linearizable(self.calls, 0, folder)

    def _check_watch(self) -> None:
        revisions = [event[0] for event in self._events]
        if revisions != sorted(set(revisions)):
            raise Broken("the watch delivered revisions twice or out of order")
        delivered = {(key, version): value for _, key, version, value in self._events}
        for (key, version), value in self._revisions.items():
            if delivered.get((key, version)) != value:
                found = delivered.get((key, version))
                raise Broken(f"{key} was put to {value} as version {version}, and the watch delivered {found}")

    def operation_count(self) -> int:
        return len(self.calls)

    def stop(self) -> None:
        tasks = [self._watching, *(worker.task for worker in self._workers)]
        for task in tasks:
            if task is not None:
                task.cancel()


def _us(moment_s: float) -> int:
    return int(moment_s * 1_000_000)
