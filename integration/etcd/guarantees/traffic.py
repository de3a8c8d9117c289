"""Runs and records concurrent clients of every kind while a test disturbs the server."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from random import Random

from integration.etcd.guarantees.clients import RecordingClient, Watcher
from integration.etcd.guarantees.history import (
    OPEN_END,
    Compaction,
    Delete,
    Exchange,
    Get,
    Operation,
    PutAll,
    Request,
    Revoke,
    WatchRecord,
)
from integration.etcd.guarantees.linearizability import check_keys
from integration.etcd.guarantees.replay import Replay, replay
from integration.etcd.guarantees.watch_checks import check_watches
from tests.waiting import until

CLIENT_COUNT = 8
KEYS = [b"key/%d" % number for number in range(6)]
LEASE_TTL_S = 600
PAUSE_S = 0.004
RETRY_S = 0.1
KEPT_REVISIONS = 40
DRAIN_S = 120.0
OPERATIONS_MIN = 300
"""The fewest responses that make a run meaningful. A busy two-core machine yields a thousand in four seconds."""


@dataclass(slots=True)
class Recording:
    """Everything that one run recorded. `last_revision` comes from a final read."""

    operations: list[Operation] = field(default_factory=list)
    watches: list[WatchRecord] = field(default_factory=list)
    compactions: list[Compaction] = field(default_factory=list)
    last_revision: int = 0


class Traffic:
    """A random workload that runs while `disturb` kills or pauses the server.

    The server must be running again when `disturb` returns.
    """

    def __init__(self, address: str, seed: int) -> None:
        self._address = address
        self._random = Random(seed)
        self._recording = Recording()
        self._is_over = asyncio.Event()
        self._value_count = 0
        self._first_revision = 0
        self._compacted = 0
        # `_whole` watches all keys and sees every revision. Only revisions that it has passed are compacted.
        self._whole: list[Watcher] = []
        self._past: list[Watcher] = []

    async def run(self, disturb: Callable[[], Awaitable[None]]) -> Recording:
        operations = self._recording.operations
        probe = RecordingClient(self._address, [])
        result = await probe.do(Get(KEYS[0]))
        assert result is not None, "the server does not answer"
        self._first_revision = result.revision
        watchers = self._watchers(result.revision + 1)
        clients = [RecordingClient(self._address, operations) for _ in range(CLIENT_COUNT)]
        async with asyncio.TaskGroup() as group:
            watching = [group.create_task(watcher.serve()) for watcher in watchers]
            working = [group.create_task(self._work(client, Random(at))) for at, client in enumerate(clients)]
            working += [group.create_task(self._compact(probe)), group.create_task(self._watch_the_past())]
            await disturb()
            await until(
                lambda: self._has_enough_coverage(watchers),
                DRAIN_S,
                lambda: f"{len(operations)} are enough",
                poll_s=0.02,
            )
            self._is_over.set()
            await asyncio.wait(working)
            result = await probe.do(Get(KEYS[0]))
            assert result is not None, "the server does not answer in the end"
            self._recording.last_revision = result.revision
            last = result.revision
            await until(
                lambda: all(watcher.reached >= last for watcher in watchers),
                DRAIN_S,
                lambda: f"all watches at {last}: {[watcher.reached for watcher in watchers]}",
                poll_s=0.02,
            )
            for task in watching:
                task.cancel()
        for client in (*clients, probe):
            await client.close()
        for watcher in (*watchers, *self._past):
            self._recording.watches += watcher.records
        return self._recording

    def _has_enough_coverage(self, watchers: list[Watcher]) -> bool:
        """Returns True once the run has enough responses, a compacted watch and a progress response."""
        answered = sum(operation.result is not None for operation in self._recording.operations)
        records = [record for watcher in (*watchers, *self._past) for record in watcher.records]
        deliveries = [delivery for record in records for delivery in record.deliveries]
        is_overtaken = any(delivery.compact_revision for delivery in deliveries)
        has_progress = any(not delivery.events and not delivery.compact_revision for delivery in deliveries)
        return answered >= OPERATIONS_MIN and is_overtaken and has_progress

    def _watchers(self, start: int) -> list[Watcher]:
        everything = WatchRecord(b"\0", OPEN_END, start, True)
        prefix = WatchRecord(b"key/", b"key0", start, False)
        one_key = WatchRecord(KEYS[0], b"", start, True)
        deletions = WatchRecord(b"key/", b"key0", start, True, no_puts=True)
        puts = WatchRecord(b"key/", b"key0", start, True, no_deletes=True)
        kinds = [
            ([everything], 0.2, False),
            ([everything], 3600.0, True),
            ([prefix], 0.05, False),
            ([one_key], 0.1, False),
            ([deletions, puts], 0.15, True),
            # A stream's progress covers all its watches, so none of them may be behind it.
            (
                [everything, prefix, one_key, deletions, *(WatchRecord(key, b"", start, False) for key in KEYS)],
                0.02,
                False,
            ),
        ]
        found = [Watcher(self._address, *kind) for kind in kinds]
        # The second watcher never requests progress, so its position is that of its last event.
        self._whole = found[:2]
        return found

    async def _work(self, client: RecordingClient, random: Random) -> None:
        known: dict[bytes, int] = {}
        leases: list[int] = []
        while not self._is_over.is_set():
            request = await self._choose(client, random, known, leases)
            result = await client.do(request)
            if result is None:
                await asyncio.sleep(RETRY_S)
                continue
            if isinstance(request, Get | Exchange) and result.pair is not None:
                known[request.key] = result.pair.mod_revision
            elif isinstance(request, Get):
                known[request.key] = 0
            await asyncio.sleep(random.uniform(0, 2 * PAUSE_S))

    async def _choose(
        self, client: RecordingClient, random: Random, known: dict[bytes, int], leases: list[int]
    ) -> Request:
        key = random.choice(KEYS)
        choice = random.randrange(100)
        if choice < 30:
            return Get(key)
        if choice < 50:
            return PutAll(((key, self._value(random)),))
        if choice < 60:
            return PutAll(tuple((other, self._value(random)) for other in random.sample(KEYS, 3)))
        if choice < 70:
            return Delete(key)
        if choice < 85:
            return Exchange(key, known.get(key, 0), self._value(random))
        if choice < 90 and known.get(key):
            return Exchange(key, known[key], None)
        if choice < 95 or not leases:
            lease = random.randrange(1, 1 << 62)
            if await client.grant(lease, LEASE_TTL_S):
                leases.append(lease)
                return PutAll(((key, self._value(random)),), lease)
            return Get(key)
        return Revoke(leases.pop())

    def _value(self, random: Random) -> bytes:
        """Returns a unique value, by which the checkers identify the write."""
        self._value_count += 1
        return b"%d:" % self._value_count + b"x" * random.choice((0, 10, 3000))

    async def _compact(self, client: RecordingClient) -> None:
        while not self._is_over.is_set():
            await asyncio.sleep(0.3)
            target = min(watcher.reached for watcher in self._whole) - KEPT_REVISIONS
            if target > max(self._compacted, self._first_revision):
                self._compacted = target
                self._recording.compactions.append(Compaction(target, time.monotonic_ns()))
                await client.compact(target)

    async def _watch_the_past(self) -> None:
        """Runs short watches from past revisions, some of which are already compacted."""
        while not self._is_over.is_set():
            reached = max(watcher.reached for watcher in self._whole)
            start = self._random.randrange(self._first_revision + 1, reached + 2)
            record = WatchRecord(b"\0", OPEN_END, start, self._random.random() < 0.5)
            watcher = Watcher(self._address, [record], 0.1, False)
            self._past.append(watcher)
            try:
                async with asyncio.timeout(self._random.uniform(0.1, 0.8)):
                    await watcher.serve()
            except TimeoutError:
                continue


def check_recording(recording: Recording) -> tuple[Replay, list[str]]:
    """Returns the reconstructed history, and a description of each violated guarantee."""
    truth = replay(recording.operations, recording.watches, {})
    violations = truth.violations + check_watches(recording.watches, truth, recording.compactions)
    violations += check_keys(truth.settled, {})
    return truth, [f"{violation.guarantee}: {violation.text}" for violation in violations]
