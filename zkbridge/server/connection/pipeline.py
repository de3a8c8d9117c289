"""What a connection waits for: the requests that can't be answered yet, in the order in which they came; and how much
of that the server takes on before sockets have to wait.

Kinds of an entry, and when it may leave the head of the queue:

| kind | is | leaves |
|---|---|---|
| IN_FLIGHT | a write whose plan is with the store | when its revision is applied |
| REFUSED | an error about a view with plans in flight | when those are applied; planned anew if one was not |
| READ | a read, ping or watch request behind one of these | at once when it is the head |
| UNPLANNED | a write that can't be planned yet (STALL), or one behind such | when it can be planned |
| BARRIER | a sync, or a reconfig while the members change | when the store says so |

Invariants:
1. What every pipeline holds is counted in the `Intake` that they share, from `append` until `popleft` or `clear`.
2. A connection that waits for nothing is always read, so nobody's unanswered requests shut another one out.
3. No write is planned while a barrier stands before it: what is read in between must not show it.
"""

from __future__ import annotations

from collections import deque
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge import opcodes
from zkbridge.commit.committer import Committer
from zkbridge.tree.acl import Credentials

PENDING_REQUESTS_MAX: Final = 1000
"""Unanswered requests of one connection past which its socket is not read, whoever it is that they wait for."""

HELD_BYTES_MAX: Final = 4 * 1024 * 1024
"""Bytes of one connection's unanswered requests past which its socket is not read: several of the longest requests, and
small enough that many clients who never read their answers can't fill the memory."""

HELD_BYTES_OF_SERVER_MAX: Final = 256 * 1024 * 1024
"""The same of all connections together; past it those that wait for anything are not read."""

ENTRY_BYTES: Final = 256
"""What an entry takes beside its frame, about: a thousand tiny requests are not free either."""

IN_FLIGHT: Final = 0
REFUSED: Final = 1
READ: Final = 2
UNPLANNED: Final = 3
BARRIER: Final = 4


@final
@mypyc_attr(acyclic=True)
class Pending:
    """One unanswered request.

    `credentials`: the ids that the connection had when the request came. `code` and `body` count for REFUSED (the code
    is 0 for a refused multi, whose body carries the codes); `is_ready` for IN_FLIGHT, REFUSED and BARRIER;
    `is_held`: a write that took effect waits for `release`; `awaited_key` for UNPLANNED: a key that it needs, and
    that another write may have in flight. `is_awaited`: a plan in flight has it planned again once that is decided.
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
        """Its plan is with the store."""
        self.kind = IN_FLIGHT
        self.is_ready = False

    def mark_unplanned(self) -> None:
        """The pipeline that it stands in counts it: see `Pipeline.plan_later`."""
        self.kind = UNPLANNED

    def await_key(self, key: bytes) -> None:
        """Planning it again comes to nothing as long as a write of this key is in flight."""
        self.awaited_key = key

    def begin_wait(self) -> bool:
        """Whether somebody has to see to it that this is planned again: once is enough, however often it is tried."""
        is_first = not self.is_awaited
        self.is_awaited = True
        return is_first

    def end_wait(self) -> None:
        """What it waited for is decided."""
        self.is_awaited = False

    def keep_body(self, body: bytes) -> None:
        """What a barrier is answered with once it is reached."""
        self.body = body

    def mark_ready(self, body: bytes) -> None:
        """It may be answered when its turn comes."""
        self.body = body
        self.is_ready = not self.is_held

    def hold(self) -> None:
        """What it has asked for is more than its write."""
        self.is_held = True

    def release(self) -> None:
        """The rest has taken effect, too."""
        self.is_held = False
        self.is_ready = True

    def mark_refused(self, code: int, body: bytes, *, is_ready: bool) -> None:
        """`is_ready`: the refusal waits for nothing."""
        self.kind = REFUSED
        self.code = code
        self.body = body
        self.is_ready = is_ready


@final
class Intake:
    """How much unanswered work the whole server has taken on. Past a bound, a connection that waits for some of it is
    not read until its requests are answered or the server is below the bound again, as in ZooKeeper's
    `shouldThrottle`. In process is what is with the store: requests that wait for their own client don't count, lest
    one that does not read its answers slow down the others."""

    __slots__ = ("_committer", "_requests_max", "held_bytes")

    def __init__(self, committer: Committer, requests_max: int) -> None:
        self._committer: Final = committer
        self._requests_max: Final = requests_max
        self.held_bytes = 0

    def hold(self, size: int) -> None:
        """Bytes of a request that waits."""
        self.held_bytes += size

    def release(self, size: int) -> None:
        """It waits no more."""
        self.held_bytes -= size

    @property
    def is_full(self) -> bool:
        return self._committer.in_flight_count > self._requests_max or self.held_bytes > HELD_BYTES_OF_SERVER_MAX


@final
class Pipeline:
    """One connection's unanswered requests, oldest first. `entries` is for looking; changes go through the methods.

    `unplanned_count`: those that wait to be planned; a write behind them waits, too. `barrier_count`: barriers that are
    not reached yet.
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
        """An entry of this pipeline has to wait, or has to be planned once more."""
        pending.mark_unplanned()
        self.unplanned_count += 1

    def begin_barrier(self) -> None:
        """Writes behind the newest entry wait until `end_barrier`."""
        self.barrier_count += 1

    def end_barrier(self) -> None:
        """It is reached."""
        self.barrier_count -= 1

    def begin_planning(self) -> None:
        """The oldest entry is one that waited, and is planned now."""
        self.unplanned_count -= 1

    def pass_barriers(self, decided: Pending) -> None:
        """The replica shows what became of this write. It was asked for behind the barriers that stand before it, so
        what was committed when they were asked for is there, too: they are reached."""
        entries = self.entries
        if entries and entries[0].kind == BARRIER:
            for entry in entries:
                if entry is decided:
                    break
                if entry.kind == BARRIER:
                    entry.mark_ready(entry.body)

    def begin_drain(self) -> bool:
        """False if somebody further up in the stack drains it already."""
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
        """Whether the next answer is that of a write or a sync which is not decided yet."""
        return bool(self.entries) and self.entries[0].kind != READ and not self.entries[0].is_ready

    @property
    def waits_to_close(self) -> bool:
        """Whether the client has asked for the end of its session, and that could not be planned yet."""
        if not self.entries:
            return False
        newest = self.entries[-1]
        return newest.opcode == opcodes.CLOSE_SESSION and newest.kind == UNPLANNED

    def has_to_wait(self) -> bool:
        """Whether the connection has enough to wait for: its socket is not read any further."""
        count = len(self.entries)
        if not count:
            return False  # I2
        return count >= PENDING_REQUESTS_MAX or self.held_bytes > HELD_BYTES_MAX or self._intake.is_full

    def may_go_on(self) -> bool:
        """Whether a socket that was not read may be read again: half the bounds, so that it does not flutter."""
        count = len(self.entries)
        if not count:
            return True  # I2
        return count < PENDING_REQUESTS_MAX // 2 and self.held_bytes <= HELD_BYTES_MAX // 2 and not self._intake.is_full
