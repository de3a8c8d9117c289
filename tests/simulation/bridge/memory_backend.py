"""A fake store that keeps its keys in a dictionary, without disk or Raft. The test decides when writes are applied."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Final, final

from zkbridge.backend.interface import (
    REFUSED_FENCE,
    REFUSED_SESSION,
    BarrierToken,
    Fence,
    FencedBackend,
    RevisionGone,
    RevisionSink,
    StoreEvent,
    WriteToken,
)


@final
class MemoryBackend(FencedBackend):
    """An in-memory store that queues its commands.

    `apply_one` applies the oldest command. With `is_automatic`, the event loop applies the commands by itself.
    """

    def __init__(self, is_automatic: bool = True) -> None:
        self.keys: Final[dict[bytes, tuple[bytes, int, int, int]]] = {}
        self.leases: Final[dict[int, int]] = {}
        self.renewed: Final[list[int]] = []
        self.tokens: Final[list[WriteToken]] = []
        self.late_barriers: list[BarrierToken] | None = None
        """The linearizable reads that wait for `reach_barriers`. If None, such reads are queued with the writes."""
        self.meanwhile: list[Callable[[], None]] = []
        """Functions that interrupt the next loads of the tree, one function for each load.

        An interrupted load calls the function halfway and then raises RevisionGone.
        """
        self._revision = 1
        self._queue: Final[deque[Callable[[], None]]] = deque()
        self._is_automatic: Final = is_automatic
        self._is_scheduled = False
        self._stopped = asyncio.Event()
        self.sink: RevisionSink

    async def serve(self) -> None:
        await self._stopped.wait()

    async def wait_writable(self) -> None:
        return

    async def stop(self) -> None:
        self.apply_all()
        self._stopped.set()

    @property
    def member_id(self):
        return 1

    def has_other_members(self):
        return False

    def watch_leadership(self, listener):
        listener.leadership_changed(self.member_id, is_writer=True)

    def subscribe(self, sink: RevisionSink, listener, prefix: bytes) -> int:
        self.sink = sink
        return self._revision

    async def load(self, prefix: bytes, revision: int, page: int) -> AsyncIterator[list[StoreEvent]]:
        pairs = [
            StoreEvent(True, key, value, create, mod, lease)
            for key, (value, create, mod, lease) in sorted(self.keys.items())
            if key.startswith(prefix)
        ]
        if self.meanwhile:
            yield pairs[: len(pairs) // 2 + 1]
            self.meanwhile.pop(0)()
            raise RevisionGone(f"revision {revision} was compacted")
        yield pairs

    def revision(self) -> int:
        return self._revision

    def take_over(self, fence_key: bytes, value: bytes, token: WriteToken) -> None:
        self._enqueue(lambda: self._put_fence(fence_key, token))

    def submit(
        self,
        fence: Fence,
        session_key: bytes | None,
        puts: Sequence[tuple[bytes, bytes, int]],
        deletes: Sequence[bytes],
        token: WriteToken,
        note: bytes = b"",
    ) -> None:
        self.tokens.append(token)
        self._enqueue(lambda: self._decide(fence, session_key, puts, deletes, token))

    def grant_lease(self, lease_id: int, ttl_s: int) -> None:
        self._enqueue(lambda: self._grant(lease_id, ttl_s))

    def revoke_lease(self, lease_id: int) -> None:
        self._enqueue(lambda: self._revoke(lease_id))

    def renew_leases(self, lease_ids: Sequence[int]) -> None:
        self.renewed.extend(lease_ids)

    def request_barrier(self, token: BarrierToken) -> None:
        if self.late_barriers is None:
            self._enqueue(lambda: token.barrier_reached(self._revision))
        else:
            self.late_barriers.append(token)

    # The test calls the following methods.

    def put(self, pair: StoreEvent) -> None:
        """Applies an etcd client's put as the next revision."""
        self._revision += 1
        assert pair.mod_revision == self._revision
        self.sink.revision_applied(self._revision, [self._put(pair.key, pair.value, pair.lease)])

    def delete(self, key: bytes) -> None:
        """Applies an etcd client's delete as the next revision."""
        self._revision += 1
        del self.keys[key]
        self.sink.revision_applied(self._revision, [StoreEvent(False, key, b"", 0, self._revision, 0)])

    def reach_barriers(self) -> None:
        """Completes the delayed linearizable reads. In an ensemble too, later writes can overtake such a read."""
        assert self.late_barriers is not None
        barriers, self.late_barriers = self.late_barriers, []
        for token in barriers:
            token.barrier_reached(self._revision)

    def apply_one(self) -> bool:
        """Applies the oldest command. Returns False if there is none."""
        if not self._queue:
            return False
        self._queue.popleft()()
        return True

    def drop_newest(self) -> None:
        """Discards the most recently submitted command, as a store does when it cannot accept a command."""
        self._queue.pop()

    def apply_all(self) -> None:
        """Applies all queued commands, and then notifies the server that the batch has ended."""
        self._is_scheduled = False
        while self.apply_one():
            pass
        self.sink.batch_applied()

    def _enqueue(self, command: Callable[[], None]) -> None:
        self._queue.append(command)
        if self._is_automatic and not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self.apply_all)

    def _put(self, key: bytes, value: bytes, lease: int) -> StoreEvent:
        old = self.keys.get(key)
        create = old[1] if old is not None else self._revision
        self.keys[key] = (value, create, self._revision, lease)
        return StoreEvent(True, key, value, create, self._revision, lease)

    def _put_fence(self, fence_key: bytes, token: WriteToken | None) -> None:
        self._revision += 1
        event = self._put(fence_key, b"", 0)
        if token is None:
            self.sink.revision_applied(self._revision, [event])
        else:
            self.sink.writes_applied(self._revision, [token])

    def _decide(
        self,
        fence: Fence,
        session_key: bytes | None,
        puts: Sequence[tuple[bytes, bytes, int]],
        deletes: Sequence[bytes],
        token: WriteToken,
    ) -> None:
        if self.keys.get(fence.key, (b"", 0, 0, 0))[2] != fence.revision:
            self.sink.write_refused(token, REFUSED_FENCE, 0)
        elif session_key is not None and session_key not in self.keys:
            self._put_fence(fence.key, None)
            self.sink.write_refused(token, REFUSED_SESSION, self._revision)
        else:
            self._revision += 1
            touched = [key for key, _, _ in puts] + list(deletes)
            assert len(set(touched)) == len(touched), "a key twice in one transaction"
            for key in deletes:
                self.keys.pop(key, None)
            for key, value, lease in puts:
                assert lease == 0 or lease in self.leases, "put on a lease that was never granted"
                self._put(key, value, lease)
            self.sink.writes_applied(self._revision, [token])

    def _grant(self, lease_id: int, ttl_s: int) -> None:
        self.leases[lease_id] = ttl_s

    def _revoke(self, lease_id: int) -> None:
        self.leases.pop(lease_id, None)
        attached = [key for key, record in self.keys.items() if record[3] == lease_id]
        if attached:
            self._revision += 1
            for key in attached:
                del self.keys[key]
            events = [StoreEvent(False, key, b"", 0, self._revision, 0) for key in sorted(attached)]
            self.sink.revision_applied(self._revision, events)
