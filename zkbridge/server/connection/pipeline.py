"""The queue of a connection's unanswered requests, and the limits at which the server stops reading sockets.

To plan a write is to validate the request and compute its etcd operations.

| kind of entry | request | leaves the head of the queue |
|---|---|---|
| IN_FLIGHT | a write that was submitted to the store | when the write is applied |
| REFUSED | a failed request; the error may depend on writes in flight | when those writes are applied |
| READ | a read, ping or watch request behind another entry | at once |
| UNPLANNED | a write that cannot be planned yet, and every later write | when it can be planned |
| BARRIER | a sync, or a reconfig while the members change | when the store completes it |

A REFUSED entry is planned again if one of the writes in flight fails.

Invariants:
1. The size of every queued entry is included in the server-wide total, which the class `Intake` keeps.
2. A connection with an empty queue is always read, so other clients' requests cannot lock a client out.
3. A write is not planned until every earlier BARRIER entry has finished. Otherwise a read that is queued behind the
   BARRIER entry could see a write that the client sent after that read.
"""

from __future__ import annotations

from collections import deque
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge import opcodes
from zkbridge.commit.committer import Committer
from zkbridge.tree.acl import Credentials

PENDING_REQUESTS_MAX: Final = 1000
"""The number of unanswered requests at which the server stops reading a connection."""

HELD_BYTES_MAX: Final = 4 * 1024 * 1024
"""The total size of a connection's unanswered requests above which the server stops reading that connection.

The limit allows several requests of the maximum size, yet keeps clients that never read from filling the memory.
"""

HELD_BYTES_OF_SERVER_MAX: Final = 256 * 1024 * 1024
"""The total size of all unanswered requests above which the server throttles its clients.

The server then reads only the connections that have no unanswered request.
"""

ENTRY_BYTES: Final = 256
"""The approximate memory overhead of a queued request. It is added to the frame's size, so tiny requests count too."""

IN_FLIGHT: Final = 0
REFUSED: Final = 1
READ: Final = 2
UNPLANNED: Final = 3
BARRIER: Final = 4


@final
@mypyc_attr(acyclic=True)
class Pending:
    """One unanswered request in a connection's queue.

    - `credentials` are the connection's credentials at the time when the request arrived.
    - `code` and `body` are the reply. A failed multi has the code 0, and its body contains the errors.
    - `is_ready` means that the reply can be sent. Reads do not use the flag.
    - `is_held` delays the reply to a successful write until `release` is called.
    - `awaited_key` is an etcd key that this write needs and that a write in flight may change.
    - `is_awaited` means that this write waits for another write, and will be retried when that write finishes.
    """

    __slots__ = (
        "awaited_key",
        "body",
        "code",
        "credentials",
        "frame",
        "is_awaited",
        "is_held",
        "is_ready",
        "kind",
        "opcode",
        "received_ms",
        "xid",
    )

    def __init__(
        self, kind: int, xid: int, opcode: int, frame: bytes, credentials: Credentials, received_ms: int
    ) -> None:
        self.kind = kind
        self.xid: Final = xid
        self.opcode: Final = opcode
        self.frame: Final = frame
        self.credentials: Final = credentials
        self.received_ms: Final = received_ms
        self.code = 0
        self.body = b""
        self.is_ready = False
        self.is_held = False
        self.awaited_key = b""
        self.is_awaited = False

    def mark_submitted(self) -> None:
        """Marks the write as in flight."""
        self.kind = IN_FLIGHT
        self.is_ready = False

    def mark_unplanned(self) -> None:
        """Marks the write as not yet submitted to the store.

        Only `Pipeline.plan_later` may call this method, because the pipeline keeps a count of such writes.
        """
        self.kind = UNPLANNED

    def await_key(self, key: bytes) -> None:
        """Records that this write has to wait while another write of the etcd key `key` is in flight."""
        self.awaited_key = key

    def begin_wait(self) -> bool:
        """Marks the request as waiting for another write to finish. Returns False if it was already waiting.

        If the result is True, the caller must arrange to retry the request after that write.
        """
        is_first = not self.is_awaited
        self.is_awaited = True
        return is_first

    def end_wait(self) -> None:
        """Records that the write for which this request waited has finished."""
        self.is_awaited = False

    def keep_body(self, body: bytes) -> None:
        """Stores the reply to a sync request, to be sent once this server has caught up with the store."""
        self.body = body

    def mark_ready(self, body: bytes) -> None:
        """Stores the reply and marks it as ready to send, unless `hold` has delayed the reply."""
        self.body = body
        self.is_ready = not self.is_held

    def hold(self) -> None:
        """Delays the reply until `release` is called, even if the write is applied earlier.

        For example, if a reconfig removes this server, the reply must wait until the server has left the cluster.
        """
        self.is_held = True

    def release(self) -> None:
        """Allows the reply that `hold` delayed to be sent."""
        self.is_held = False
        self.is_ready = True

    def mark_refused(self, code: int, body: bytes, *, is_ready: bool) -> None:
        """Stores the reply, usually an error, to a request that changes nothing.

        Pass `is_ready=False` if the reply must wait because it depends on a write in flight. An example is NodeExists
        for a znode that is still being created.
        """
        self.kind = REFUSED
        self.code = code
        self.body = body
        self.is_ready = is_ready


@final
class Intake:
    """Decides when the server as a whole throttles its clients, like ZooKeeper's `shouldThrottle`.

    The server is full if more than `requests_max` writes are in flight, or if the unanswered requests take too much
    memory. A full server reads only the connections that have no unanswered request.

    Queued reads do not count towards `requests_max`. Otherwise one client that does not read its replies could slow
    down all the others.
    """

    __slots__ = ("_committer", "_requests_max", "held_bytes")

    def __init__(self, committer: Committer, requests_max: int) -> None:
        self._committer: Final = committer
        self._requests_max: Final = requests_max
        self.held_bytes = 0

    def hold(self, size: int) -> None:
        """Adds the size of a newly queued request to the server's total."""
        self.held_bytes += size

    def release(self, size: int) -> None:
        """Subtracts the size of answered or discarded requests from the server's total."""
        self.held_bytes -= size

    @property
    def is_full(self) -> bool:
        return self._committer.in_flight_count > self._requests_max or self.held_bytes > HELD_BYTES_OF_SERVER_MAX


@final
class Pipeline:
    """One connection's unanswered requests, oldest first. Callers may read `entries`, but must not modify it.

    `unplanned_count` counts the writes that are not submitted to the store yet, and `barrier_count` the unfinished sync
    and reconfig requests. A new write waits unless both counts are 0.
    """

    __slots__ = ("_intake", "_is_draining", "barrier_count", "entries", "held_bytes", "unplanned_count")

    def __init__(self, intake: Intake) -> None:
        self._intake: Final = intake
        self.entries: Final[deque[Pending]] = deque()
        self.held_bytes = 0
        self.unplanned_count = 0
        self.barrier_count = 0
        self._is_draining = False

    def __len__(self) -> int:
        return len(self.entries)

    def append(self, pending: Pending) -> None:
        size = ENTRY_BYTES + len(pending.frame)
        self.held_bytes += size
        self._intake.hold(size)
        self.entries.append(pending)

    def popleft(self) -> Pending:
        pending = self.entries.popleft()
        size = ENTRY_BYTES + len(pending.frame)
        self.held_bytes -= size
        self._intake.release(size)
        return pending

    def plan_later(self, pending: Pending) -> None:
        """Marks a queued write as waiting to be validated and submitted to the store, for the first time or again."""
        pending.mark_unplanned()
        self.unplanned_count += 1

    def begin_barrier(self) -> None:
        """Records that a sync or reconfig request has begun. Later writes wait until `end_barrier` is called."""
        self.barrier_count += 1

    def end_barrier(self) -> None:
        """Records that a sync or reconfig request has finished, so that later writes can be submitted."""
        self.barrier_count -= 1

    def begin_planning(self) -> None:
        """Subtracts one from the count of waiting writes, because the caller is about to submit one."""
        self.unplanned_count -= 1

    def complete_earlier_syncs(self, decided: Pending) -> None:
        """Marks every sync request that is queued before `decided`, a finished write, as ready to be answered."""
        # A sync waits until this server has applied everything that was committed when the sync arrived. The write was
        # submitted after the sync arrived, so the write's result proves that those commits are applied.
        entries = self.entries
        if entries and entries[0].kind == BARRIER:
            for entry in entries:
                if entry is decided:
                    break
                if entry.kind == BARRIER:
                    entry.mark_ready(entry.body)

    def begin_drain(self) -> bool:
        """Records that the caller starts to process the queue. Returns False if this would be a re-entrant call."""
        if self._is_draining:
            return False
        self._is_draining = True
        return True

    def end_drain(self) -> None:
        self._is_draining = False

    def clear(self) -> None:
        self.entries.clear()
        self._intake.release(self.held_bytes)
        self.held_bytes = 0

    @property
    def waits_for_store(self) -> bool:
        """True if the oldest request is a write or a sync that has no result yet."""
        return bool(self.entries) and self.entries[0].kind != READ and not self.entries[0].is_ready

    @property
    def waits_to_close(self) -> bool:
        """True if the newest request is a closeSession that could not be submitted to the store yet."""
        if not self.entries:
            return False
        newest = self.entries[-1]
        return newest.opcode == opcodes.CLOSE_SESSION and newest.kind == UNPLANNED

    def must_pause_reading(self) -> bool:
        """Returns whether this connection or the whole server has too many unanswered requests to read more."""
        count = len(self.entries)
        if not count:
            return False  # invariant 2
        return count >= PENDING_REQUESTS_MAX or self.held_bytes > HELD_BYTES_MAX or self._intake.is_full

    def may_resume_reading(self) -> bool:
        """Returns whether the server may resume reading a socket that it paused for too many unanswered requests.

        The number and the size of those requests must first drop to half their limits, so that reading does not stop
        and start constantly.
        """
        count = len(self.entries)
        if not count:
            return True  # invariant 2
        return count < PENDING_REQUESTS_MAX // 2 and self.held_bytes <= HELD_BYTES_MAX // 2 and not self._intake.is_full
