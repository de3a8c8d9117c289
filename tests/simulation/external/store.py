"""An in-memory etcd that several servers write to. The test decides when each request, response and event is delivered.

This module implements etcd's transactions, watch and leases. The servers' side uses the product's own classes.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Sequence
from typing import Final, final

from zkbridge.backend.external.arrivals import Arrivals, EventList, RevisionWaiter
from zkbridge.backend.external.batches import Chain, Limits
from zkbridge.backend.external.interface import ExternalBackend, ExternalStoreListener, GuardedWrite
from zkbridge.backend.external.outbox import Outbox
from zkbridge.backend.interface import BarrierToken, RevisionSink, StoreEvent

LIMITS: Final = Limits(128, 1 << 20, True)


@final
class SimulatedEtcd:
    """The keys, the leases and the full revision history of the simulated etcd."""

    def __init__(self) -> None:
        self.keys: Final[dict[bytes, StoreEvent]] = {}
        self.log: Final[list[tuple[int, list[StoreEvent]]]] = []
        self.leases: Final[set[int]] = set()
        self.ttls_s: Final[dict[int, int]] = {}
        """The TTL that each lease was granted with. No lease expires by itself."""
        self.revision = 1
        self.bridges: Final[dict[str, StepBackend]] = {}

    def announce_bridges(self) -> None:
        """Notifies every live server of the names of all live servers."""
        for backend in self.bridges.values():
            backend.notify_live_bridges(frozenset(self.bridges))

    def decide(self, chains: list[Chain]) -> list[int]:
        """Applies one etcd transaction, and returns for each chain how many of its writes took effect.

        A chain is a list of writes that stops at the first write whose compares fail. All compares see the state before
        the transaction.
        """
        counts = [self._holding(chain) for chain in chains]
        puts: list[tuple[bytes, bytes, int]] = []
        deletes: list[bytes] = []
        for chain, count in zip(chains, counts, strict=True):
            for write in chain[:count]:
                puts += write.puts
                deletes += write.deletes
        touched = [key for key, _, _ in puts] + deletes
        assert len(set(touched)) == len(touched), "a key twice in one transaction"
        self.change(puts, deletes)
        return counts

    def _holding(self, chain: Chain) -> int:
        for index, write in enumerate(chain):
            for key, revision in write.guards:
                pair = self.keys.get(key)
                if revision != (0 if pair is None else pair.mod_revision):
                    return index
        return len(chain)

    def change(self, puts: Sequence[tuple[bytes, bytes, int]], deletes: Sequence[bytes]) -> None:
        """Applies the puts and deletes as one revision, if they change anything."""
        revision = self.revision + 1
        events = [StoreEvent(False, key, b"", 0, revision, 0) for key in deletes if self.keys.pop(key, None)]
        for key, value, lease in puts:
            assert not lease or lease in self.leases, f"{key!r} on lease {lease:x}, which is not there"
            old = self.keys.get(key)
            created, version = (revision, 1) if old is None else (old.create_revision, old.version + 1)
            event = self.keys[key] = StoreEvent(True, key, value, created, revision, lease, version)
            events.append(event)
        if events:
            self.revision = revision
            self.log.append((revision, events))

    def revoke(self, lease_id: int) -> None:
        """Revokes a lease and deletes its keys in one revision."""
        self.leases.discard(lease_id)
        self.change((), [key for key, pair in self.keys.items() if pair.lease == lease_id])


@final
class _Reached(RevisionWaiter):
    def __init__(self, token: BarrierToken) -> None:
        self._token = token

    def revision_delivered(self, revision: int) -> None:
        self._token.barrier_reached(revision)


class StepBackend(ExternalBackend):
    """One server's connection to the simulated etcd. The test drives it with `send`, `answer` and `watch`."""

    def __init__(self, store: SimulatedEtcd, limits: Limits = LIMITS) -> None:
        self.store: Final = store
        self._limits: Final = limits
        self._answers: Final[deque[tuple[list[Chain], list[int], int]]] = deque()
        self._watched = 0
        self._barriers: Final[list[BarrierToken]] = []
        self.sink: RevisionSink
        self.outbox: Outbox
        self.arrivals: Arrivals
        self.batch_sizes: Final[list[int]] = []
        self.is_dropping_events = False
        """If True, the watch reports progress past a revision but omits the revision's events."""
        self.reload_count = 0

    async def serve(self) -> None:
        await asyncio.Event().wait()

    async def wait_writable(self) -> None:
        return

    async def stop(self) -> None:
        return

    def subscribe(self, sink: RevisionSink, listener: ExternalStoreListener, prefix: bytes) -> int:
        self.sink = sink
        self.listener = listener
        self.arrivals = Arrivals(sink, self.store.revision)
        self.outbox = Outbox(sink, self.arrivals, self._limits, self.reload)
        self._watched = len(self.store.log)
        return self.store.revision

    async def load(self, prefix: bytes, revision: int, page: int) -> AsyncIterator[list[StoreEvent]]:
        yield [pair for _, pair in sorted(self.store.keys.items())]

    def revision(self) -> int:
        return self.arrivals.delivered

    @property
    def operations_max(self) -> int:
        return self._limits.operations_max - 1

    async def claim_name(self) -> int:
        name = next(number for number in range(1, 127) if str(number) not in self.store.bridges)
        self.store.bridges[str(name)] = self
        self.store.announce_bridges()
        return name

    def notify_live_bridges(self, live: frozenset[str]) -> None:
        """Notifies this backend's server of the names of all live servers."""
        self.listener.bridges_changed(live)

    def die(self) -> None:
        """Removes this backend's server from the set of live servers, as the expiry of the server's lease would."""
        for name in [name for name, backend in self.store.bridges.items() if backend is self]:
            del self.store.bridges[name]
        self.store.announce_bridges()

    def submit(self, write: GuardedWrite) -> None:
        self.outbox.submit(write)

    def reload(self, reason: str) -> None:
        self.arrivals.lose_history()

    def grant_lease(self, lease_id: int, ttl_s: int) -> None:
        self.store.leases.add(lease_id)
        self.store.ttls_s[lease_id] = ttl_s

    def revoke_lease(self, lease_id: int) -> None:
        self.store.revoke(lease_id)

    def renew_leases(self, lease_ids: Sequence[int]) -> None: ...

    def request_barrier(self, token: BarrierToken) -> None:
        """Queues a linearizable read. As in the product, the read never completes during this call."""
        self._barriers.append(token)

    # The test calls the following steps. Each returns False if it had nothing to do.

    def send(self) -> bool:
        """Delivers the server's next transaction to the store."""
        chains = self.outbox.take()
        if chains:
            self.batch_sizes.append(sum(map(len, chains)))
            counts = self.store.decide(chains)
            self._answers.append((chains, counts, self.store.revision))
        return bool(chains)

    def answer(self) -> bool:
        """Delivers the oldest transaction response to the server."""
        if not self._answers:
            return False
        for write in self.outbox.answered(*self._answers.popleft()):
            self.store.revoke(write.ends_lease)
            self.outbox.lease_ended(write, self.store.revision)
        return True

    def lose_answer(self) -> bool:
        """Drops etcd's oldest undelivered response, so that the server sends the transaction again."""
        if not self._answers:
            return False
        chains, _, _ = self._answers.popleft()
        self.outbox.unanswered(chains)
        counts = self.store.decide(chains)
        self._answers.append((chains, counts, self.store.revision))
        return True

    def watch(self) -> bool:
        """Delivers one thing to the server: a pending reload, or else the pending linearizable reads, or else a
        revision.
        """
        if not self.arrivals.has_history:
            self._read_state()
            return True
        if self._barriers:
            for token in self._barriers:
                self.arrivals.wait(self.store.revision, _Reached(token))
            self._barriers.clear()
            self.arrivals.deliver()
            return True
        if self._watched == len(self.store.log):
            return False
        revision, events = self.store.log[self._watched]
        self.arrivals.seen(revision, EventList([] if self.is_dropping_events else events))
        self._watched += 1
        self.arrivals.deliver()
        return True

    def _read_state(self) -> None:
        self.reload_count += 1
        revision, self._watched = self.store.revision, len(self.store.log)
        self.sink.state_read([pair for _, pair in sorted(self.store.keys.items())])
        self.sink.state_replaced(revision)
        self.outbox.overtaken(self.arrivals.replaced(revision))
        self.arrivals.deliver()
