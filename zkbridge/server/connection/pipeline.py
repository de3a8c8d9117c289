"""The queue of a connection's unanswered requests, and the limits at which the server stops reading sockets.

| kind of entry | what it is | when it leaves the head of the queue |
|---|---|---|
| IN_FLIGHT | a write that was submitted | when its revision is applied |
| REFUSED | an error computed on plans in flight | when those are applied; it is planned again if one fails |
| READ | a read, ping or watch request behind another entry | at once |
| UNPLANNED | a write that cannot be planned yet, or one behind it | when it can be planned |
| BARRIER | a sync, or a reconfig while the members change | when the store completes it |

Invariants:
1. The shared `Intake` counts each entry from `append` until `popleft` or `clear`.
2. A connection with an empty pipeline is always read, so other clients' requests cannot lock it out.
3. No write is planned while a barrier is ahead of it, because a read between the two must not see the write.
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
"""The bytes of unanswered requests above which the server stops reading a connection.

It holds several of the longest requests, yet many clients that never read their replies cannot fill the memory.
"""

HELD_BYTES_OF_SERVER_MAX: Final = 256 * 1024 * 1024
"""The bytes of all unanswered requests above which only connections with an empty pipeline are read."""

ENTRY_BYTES: Final = 256
"""The approximate memory of an entry without its frame, so that tiny requests count too."""

IN_FLIGHT: Final = 0
REFUSED: Final = 1
READ: Final = 2
UNPLANNED: Final = 3
BARRIER: Final = 4


@final
@mypyc_attr(acyclic=True)
class Pending:
    """One unanswered request.

    - `credentials` are those that the connection had when the request arrived.
    - `code` and `body` are the reply. A failed multi has the code 0, and its body contains the errors.
    - `is_ready` means that an IN_FLIGHT, REFUSED or BARRIER entry can be answered.
    - `is_held` delays the reply to a successful write until `release`.
    - `awaited_key` is a key that an UNPLANNED entry needs and that a write in flight may change.
    - `is_awaited` means that the entry is already scheduled to be planned again when a plan in flight is decided.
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
        """Marks the write as waiting to be planned. Use `Pipeline.plan_later`, which also counts it."""
        self.kind = UNPLANNED

    def await_key(self, key: bytes) -> None:
        """Records that planning this write is useless while a write of `key` is in flight."""
        self.awaited_key = key

    def begin_wait(self) -> bool:
        """Marks the entry as waiting. Returns True if it was not, so the caller has to schedule its retry."""
        is_first = not self.is_awaited
        self.is_awaited = True
        return is_first

    def end_wait(self) -> None:
        """Clears the mark of `begin_wait`, since the awaited plan is decided."""
        self.is_awaited = False

    def keep_body(self, body: bytes) -> None:
        """Stores the reply that a sync gets when its barrier is reached."""
        self.body = body

    def mark_ready(self, body: bytes) -> None:
        """Stores the reply, which is sent when the entry is at the head of its pipeline and not held."""
        self.body = body
        self.is_ready = not self.is_held

    def hold(self) -> None:
        """Delays the reply until `release`, for a request that has more to do after its write."""
        self.is_held = True

    def release(self) -> None:
        """Lets a held reply be sent."""
        self.is_held = False
        self.is_ready = True

    def mark_refused(self, code: int, body: bytes, *, is_ready: bool) -> None:
        """Stores a reply that changes nothing. `is_ready` is False while it depends on plans in flight."""
        self.kind = REFUSED
        self.code = code
        self.body = body
        self.is_ready = is_ready


@final
class Intake:
    """Tracks the whole server's unanswered requests, for throttling as in ZooKeeper's `shouldThrottle`.

    While `is_full`, a connection is read only if its pipeline is empty. The request limit counts only writes in flight,
    so that a client which does not read its replies cannot slow down the others.
    """

    __slots__ = ("_committer", "_requests_max", "held_bytes")

    def __init__(self, committer: Committer, requests_max: int) -> None:
        self._committer: Final = committer
        self._requests_max: Final = requests_max
        self.held_bytes = 0

    def hold(self, size: int) -> None:
        """Counts the bytes of a request that enters a pipeline."""
        self.held_bytes += size

    def release(self, size: int) -> None:
        """Subtracts the bytes of requests that leave a pipeline."""
        self.held_bytes -= size

    @property
    def is_full(self) -> bool:
        return self._committer.in_flight_count > self._requests_max or self.held_bytes > HELD_BYTES_OF_SERVER_MAX


@final
class Pipeline:
    """One connection's unanswered requests, oldest first. Callers may read `entries`, but change it only by methods.

    `unplanned_count` counts the writes that wait to be planned, and `barrier_count` the barriers not yet reached. A new
    write waits unless both are 0.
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
        """Marks an entry of this pipeline as waiting to be planned, or planned again."""
        pending.mark_unplanned()
        self.unplanned_count += 1

    def begin_barrier(self) -> None:
        """Makes the writes behind the newest entry wait until `end_barrier`."""
        self.barrier_count += 1

    def end_barrier(self) -> None:
        """Records that a barrier was reached, so that the writes behind it can be planned."""
        self.barrier_count -= 1

    def begin_planning(self) -> None:
        """Records that a waiting write is being planned now."""
        self.unplanned_count -= 1

    def pass_barriers(self, decided: Pending) -> None:
        """Marks the barriers ahead of a decided write as reached.

        The write was submitted after them, so the replica now has everything that was committed when they were
        requested.
        """
        entries = self.entries
        if entries and entries[0].kind == BARRIER:
            for entry in entries:
                if entry is decided:
                    break
                if entry.kind == BARRIER:
                    entry.mark_ready(entry.body)

    def begin_drain(self) -> bool:
        """Marks the pipeline as being drained. Returns False if a caller further up the stack already drains it."""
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
        """True if the oldest entry is a write or a sync that is not decided yet."""
        return bool(self.entries) and self.entries[0].kind != READ and not self.entries[0].is_ready

    @property
    def waits_to_close(self) -> bool:
        """True if the newest entry is a closeSession that could not be planned yet."""
        if not self.entries:
            return False
        newest = self.entries[-1]
        return newest.opcode == opcodes.CLOSE_SESSION and newest.kind == UNPLANNED

    def must_pause_reading(self) -> bool:
        """Returns whether the connection or the server is at a limit, so that the socket must not be read."""
        count = len(self.entries)
        if not count:
            return False  # I2
        return count >= PENDING_REQUESTS_MAX or self.held_bytes > HELD_BYTES_MAX or self._intake.is_full

    def may_resume_reading(self) -> bool:
        """Returns whether a paused socket may be read again. It uses half the limits, to avoid flapping."""
        count = len(self.entries)
        if not count:
            return True  # I2
        return count < PENDING_REQUESTS_MAX // 2 and self.held_bytes <= HELD_BYTES_MAX // 2 and not self._intake.is_full
