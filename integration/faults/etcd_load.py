"""A round of load from etcd clients: puts, conditional puts and reads on a few keys, and one watch over all of them.

Every client speaks to one member at a time, and goes to another after a refusal. What it wasn't answered may have been
done. Porcupine judges the keys; the watch must have told every put that was answered, each once and in its order.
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
from integration.faults.load import LARGE_BYTES, MUCH, Load
from integration.faults.members import ETCD_PORT
from integration.faults.upkeep import until_taken
from tests.simulation.harness.zookeeper.history import Broken
from tests.waiting import until

CLIENTS: Final = 4
KEYS: Final = 4
CALL_S_MAX: Final = 3.0
PACE_S: Final = (0.002, 0.04)
MOVES: Final = 0.05
"""How often a client goes to another member without a reason."""


class _Working:
    """One client: where it is, and since when it waits."""

    def __init__(self, number: int) -> None:
        self.number: Final = number
        self.server = ""
        self.called_s: float | None = None
        self.answered_s = 0.0
        """When the last request that was answered had been sent."""
        self.task: asyncio.Task[None] | None = None


class EtcdLoad(Load):
    """The clients of one round, on keys with a prefix."""

    def __init__(self, group: asyncio.TaskGroup, doors: Sequence[Address], prefix: str, rng: Random) -> None:
        super().__init__(rng)
        self.calls: Final[list[Call]] = []
        self._revisions: Final[dict[tuple[str, int], str]] = {}
        """The puts that were answered: key and version to value."""
        self._told: Final[list[tuple[int, str, int, str]]] = []
        """By the watch: revision, key, version, value."""
        self._group: Final = group
        self._prefix: Final = prefix
        self._rng: Final = rng
        self._working: Final[list[_Working]] = []
        self._clients: Final[dict[str, Client]] = {host: connect(f"{host}:{port}") for host, port in doors}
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
        working = _Working(len(self._working) + 1)
        working.task = self._group.create_task(self._work(working), name=f"etcd client {working.number}")
        self._working.append(working)

    async def _watch(self, started: asyncio.Event) -> None:
        """Until it is cancelled; it closes everybody's connections then."""
        async with AsyncExitStack() as closing:
            for client in self._clients.values():
                await closing.enter_async_context(client)
            client = await closing.enter_async_context(connect([f"{host}:{ETCD_PORT}" for host in self._clients]))
            watch = await closing.enter_async_context(client.watch(self._prefix, prefix=True))
            started.set()
            async for response in watch:
                for event in response.events:
                    kv = event.kv
                    self._told.append((kv.mod_revision, kv.key.decode(), kv.version, kv.value.decode()))

    async def _work(self, working: _Working) -> None:
        servers = list(self._clients)
        working.server = self._rng.choice(servers)
        while self._is_loading:
            if self._rng.random() < MOVES:
                working.server = self._rng.choice(servers)
            working.called_s = self.time.now_s
            try:
                await self._one_request(working, working.called_s)
                working.answered_s = working.called_s
            except (EtcdError, TimeoutError):
                working.server = self._rng.choice(servers)
            working.called_s = None
            await asyncio.sleep(self._rng.uniform(*PACE_S))

    async def _one_request(self, working: _Working, called_s: float) -> None:
        """Notes the call when it is answered, and a write also when it isn't."""
        client = self._clients[working.server]
        key = f"{self._prefix}k{self._rng.randrange(KEYS)}"
        choice = self._rng.random()
        if choice < 0.4:
            got = await client.get(key, timeout_s=CALL_S_MAX)
            value, version = (got.kvs[0].value.decode(), got.kvs[0].version) if got.kvs else ("", 0)
            self._note(working, key, value, called_s, version=version, is_write=False)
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
                    self._note(working, key, value, called_s, expected=expected, is_refused=True)
                    return
                version = expected + 1
        except BaseException:
            self.calls.append(Call(key, working.number, True, value, _us(called_s), None, expected))
            raise
        self._note(working, key, value, called_s, expected=expected, version=version)
        self._revisions[key, version] = value

    def _note(
        self,
        working: _Working,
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
        self.calls.append(Call(key, working.number, is_write, value, *times, expected, version, is_refused))

    # --- for the faults ---

    @property
    def _alive(self) -> list[_Working]:
        return [working for working in self._working if working.task is not None and not working.task.done()]

    def in_flight(self, server: str) -> int:
        return sum(working.server == server and working.called_s is not None for working in self._alive)

    def kill_client(self, server: str) -> str:
        waiting = [working for working in self._alive if working.server == server and working.called_s is not None]
        if not waiting or waiting[0].task is None:
            return ""
        waiting[0].task.cancel()
        self._add_client()
        return f"etcd client {waiting[0].number} had a request on its way"

    def write_much(self) -> None:
        async def write(number: int) -> None:
            client = self._rng.choice(list(self._clients.values()))
            try:
                await client.put(f"large/{number % 4}", bytes(LARGE_BYTES), timeout_s=CALL_S_MAX)
            except EtcdError:
                return  # which is what a full disk is for

        for number in range(MUCH):
            self._group.create_task(write(number), name="large value")

    async def wait_progress(self) -> None:
        now_s = self.time.now_s
        await until(
            lambda: all(working.answered_s > now_s for working in self._alive),
            what="every etcd client is answered",
            poll_s=0.02,
        )

    # --- the end ---

    async def settle(self) -> None:
        self._is_loading = False
        await until(lambda: not self._alive, what="etcd's clients are answered", poll_s=0.02)
        last = f"{self._prefix}last"
        client = next(iter(self._clients.values()))
        done = await until_taken(lambda: client.put(last, "1", timeout_s=CALL_S_MAX))
        try:
            await until(
                lambda: any(told[1] == last for told in self._told), what="the watch has told everything", poll_s=0.02
            )
        except AssertionError as error:
            raise Broken(f"{error}; it is at {self._told[-1:]}, the last put was at {done.header.revision}") from None

    def judge(self, folder: Path) -> int:
        self._check_watch()
        return require_linearizable(self.calls, 0, folder)

    def _check_watch(self) -> None:
        revisions = [told[0] for told in self._told]
        if revisions != sorted(set(revisions)):
            raise Broken("the watch has told revisions twice or out of order")
        told = {(key, version): value for _, key, version, value in self._told}
        for (key, version), value in self._revisions.items():
            if told.get((key, version)) != value:
                found = told.get((key, version))
                raise Broken(f"{key} was put to {value} as version {version}, and the watch told {found}")

    def operation_count(self) -> int:
        return len(self.calls)

    def stop(self) -> None:
        tasks = [self._watching, *(working.task for working in self._working)]
        for task in tasks:
            if task is not None:
                task.cancel()


def _us(moment_s: float) -> int:
    return int(moment_s * 1_000_000)
