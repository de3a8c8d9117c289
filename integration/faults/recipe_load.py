"""Load from kazoo's recipes: a Lock or an Election has one holder at a time, and a Queue returns each item once.

Holders follow the order in which they queued, items follow the order in which they were put, and no item is lost.

A holder increments a counter znode in a transaction that also checks its lock znode. So a holder that has lost its
session without noticing changes nothing. If the counter changes while the lock znode still exists, there were two
holders.
"""

from __future__ import annotations

import asyncio
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from random import Random
from typing import Any, Final

from kazoo.client import KazooClient
from kazoo.exceptions import BadVersionError, KazooException, NoNodeError
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.recipe.queue import Queue
from kazoo.retry import KazooRetry

from integration.faults.clients import TIMEOUT_MS, Address
from integration.faults.load import Load
from integration.faults.recipe_judge import QueueHistory, check_holder_order
from tests.simulation.harness.zookeeper.history import Broken
from tests.waiting import until

WAIT_S: Final = 2.0
PAUSE_S: Final = 0.05
BURST: Final = 4
START_S_MAX: Final = 120.0
# kazoo ships no types: its clients and recipes are Any at this edge.
Client = Any
UNCERTAIN: Final = (KazooException, KazooTimeoutError)
"""The exceptions of a refused request and of a request with an unknown outcome."""


class Consumer:
    """Wraps the client of a kazoo Queue, to record the items whose delete got no reply. kazoo may lose such items."""

    def __init__(self, client: Client, history: QueueHistory) -> None:
        self._client: Final = client
        self._history: Final = history
        self._items: Final[dict[str, bytes]] = {}

    def __getattr__(self, name: str) -> Any:
        return getattr(self._client, name)

    def get(self, path: str) -> tuple[bytes, object]:
        self._items[path], stat = self._client.get(path)
        return self._items[path], stat

    def delete(self, path: str) -> None:
        try:
            self._client.delete(path)
        except UNCERTAIN as error:
            if not isinstance(error, NoNodeError):
                self._history.maybe_taken.add(self._items[path])
            raise


class RecipeLoad(Load):
    """Three lock contenders, two election candidates, a producer and two consumers. Each has a client and a thread."""

    def __init__(self, addresses: Sequence[Address], root: str, rng: Random) -> None:
        super().__init__(rng)
        self._hosts: Final = ",".join(f"{host}:{port}" for host, port in addresses)
        self._root: Final = f"{root}-recipes"
        self._threads: Final[list[threading.Thread]] = []
        self._stopping: Final = threading.Event()
        self._errors: Final[list[BaseException]] = []
        self.known: Final[Counter[str]] = Counter()
        self.unknown: Final[Counter[str]] = Counter()
        self._holders: Final[dict[str, list[tuple[int, str]]]] = {"lock": [], "election": []}
        """For each time the lock or the leadership was held: the counter's version before the increment, and the
        holder's znode.
        """
        self._queue: Final = QueueHistory()
        self._left: Final[list[bytes]] = []

    async def begin(self) -> None:
        await asyncio.to_thread(self._create_znodes)
        works: Sequence[Callable[[Client], None]] = (
            [self._lock] * 3 + [self._lead] * 2 + [self._produce] + [self._consume] * 2
        )
        for number, work in enumerate(works):
            thread = threading.Thread(target=self._run, args=(work,), name=f"recipe {number}", daemon=True)
            self._threads.append(thread)
            thread.start()

    def _open(self) -> Client:
        retry = KazooRetry(max_tries=-1, delay=0.1, max_delay=0.5)
        client = KazooClient(self._hosts, timeout=TIMEOUT_MS / 1000, connection_retry=retry, randomize_hosts=True)
        client.start(timeout=START_S_MAX)
        return client

    def _create_znodes(self) -> None:
        client = self._open()
        for name in ("lock", "election"):
            client.create(f"{self._root}/{name}-count", b"0", makepath=True)
        client.ensure_path(f"{self._root}/queue")
        client.stop()
        client.close()

    def _run(self, work: Callable[[Client], None]) -> None:
        """Repeats `work`. After an error it starts a new session, which deletes any lock znodes left by the recipe."""
        while not self._stopping.is_set():
            try:
                client = self._open()
            except KazooTimeoutError:
                continue
            try:
                while not self._stopping.is_set():
                    work(client)
            except UNCERTAIN:
                continue
            except BaseException as error:
                self._errors.append(error)
                return
            finally:
                client.stop()
                client.close()

    # --- the recipes ---

    def _lock(self, client: Client) -> None:
        lock = client.Lock(f"{self._root}/lock")
        try:
            if lock.acquire(timeout=WAIT_S):
                self._count(client, lock, "lock")
        finally:
            lock.release()

    def _lead(self, client: Client) -> None:
        election = client.Election(f"{self._root}/election")
        election.run(lambda: self._count(client, election.lock, "election"))

    def _count(self, client: Client, lock: Any, name: str) -> None:
        counter = f"{self._root}/{name}-count"
        client.sync(counter)
        value, stat = client.get(counter)
        transaction = client.transaction()
        transaction.check(f"{lock.path}/{lock.node}", -1)
        transaction.set_data(counter, b"%d" % (int(value) + 1), version=stat.version)
        try:
            _, done = transaction.commit()
        except UNCERTAIN:
            self.unknown[name] += 1
            raise
        if isinstance(done, BadVersionError):
            raise Broken(
                f"two holders at once: {counter} was {value!r} at {stat.version} and changed under {lock.node}"
            )
        if not isinstance(done, Exception):
            self.known[name] += 1
            self._holders[name].append((stat.version, lock.node))

    def _produce(self, client: Client) -> None:
        """Puts several items into the queue at a time, because order cannot be checked with only one item queued."""
        queue = client.Queue(f"{self._root}/queue")
        for _ in range(BURST):
            self._queue.put(queue.put)
        self._stopping.wait(BURST * PAUSE_S)

    def _consume(self, client: Client) -> None:
        if not self._queue.take(Queue(Consumer(client, self._queue), f"{self._root}/queue").get):
            self._stopping.wait(PAUSE_S)

    # --- for the faults, none of which targets these clients ---

    def in_flight(self, server: str) -> int:
        return 0

    def kill_client(self, server: str) -> str:
        return ""

    def write_large_values(self) -> None:
        return

    async def wait_progress(self) -> None:
        return

    # --- the end ---

    async def settle(self) -> None:
        self._stopping.set()
        await until(
            lambda: not any(thread.is_alive() for thread in self._threads), what="kazoo's clients end", poll_s=0.02
        )
        if self._errors:
            raise self._errors[0]
        await asyncio.to_thread(self._read_end)

    def _read_end(self) -> None:
        """Checks the counters, and records the items left in the queue."""
        client = self._open()
        try:
            for name in ("lock", "election"):
                client.sync(f"{self._root}/{name}-count")
                count = int(client.get(f"{self._root}/{name}-count")[0])
                known, unknown = self.known[name], self.unknown[name]
                if not known <= count <= known + unknown:
                    raise Broken(f"{name}: counted to {count}, of {known} done and {unknown} with an unknown outcome")
            for entry in sorted(client.get_children(f"{self._root}/queue")):
                with suppress(NoNodeError):  # A delete that got no answer may take effect as late as this.
                    self._left.append(client.get(f"{self._root}/queue/{entry}")[0])
        finally:
            client.stop()
            client.close()

    def judge(self, folder: Path) -> int:
        for name, holders in self._holders.items():
            check_holder_order(name, [holder for _, holder in sorted(holders)])
        self._queue.check(self._left)
        return 0

    def operation_count(self) -> int:
        return self.known.total() + self._queue.operation_count()

    def stop(self) -> None:
        self._stopping.set()
