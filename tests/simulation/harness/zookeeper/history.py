"""The record of the clients' requests, replies and watch events, which the checkers examine."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from enum import Enum
from typing import Final

OK: Final = 0
NO_NODE: Final = -101
UNKNOWN: Final = None


class Broken(AssertionError):
    """The history violates one of ZooKeeper's guarantees."""


def require(condition: bool, text: str) -> None:
    """Raises Broken with `text` unless the condition holds."""
    if not condition:
        raise Broken(text)


class Kind(Enum):
    """The type of a request."""

    SET = "set"
    GET = "get"
    SYNC_GET = "sync and get"
    CREATE_SEQUENTIAL = "create sequential"
    CREATE_EPHEMERAL = "create ephemeral"
    DELETE = "delete"
    MULTI = "multi"
    EXISTS = "exists"
    CHILDREN = "children"
    ADD_WATCH = "add watch"
    ADD_RECURSIVE_WATCH = "add recursive watch"
    REMOVE_WATCHES = "remove watches"
    CLOSE = "close session"
    OTHER = "other"


WRITES: Final = frozenset(
    {Kind.SET, Kind.CREATE_SEQUENTIAL, Kind.CREATE_EPHEMERAL, Kind.DELETE, Kind.MULTI, Kind.CLOSE}
)


@dataclass(slots=True)
class Operation:
    """One request and its reply. `code` is None if no reply has arrived, so that the outcome is unknown.

    `values` maps each path that a write sets to its data. `result` is the data or the children that a read returned, or
    the path that a create returned.
    """

    number: int
    client: str
    session_id: int
    connection: int
    kind: Kind
    path: str
    values: dict[str, bytes]
    called_s: float
    returned_s: float = 0.0
    code: int | None = UNKNOWN
    zxid: int = 0
    """The write's own zxid if the reply contains it. Otherwise, and for reads, it equals `seen_zxid`."""
    seen_zxid: int = 0
    """The zxid in the reply's header: the server's last applied zxid. Requests that are answered together share it."""
    result: bytes | str | tuple[str, ...] | None = None
    mzxid: int = 0
    versions: dict[str, int] = field(default_factory=dict)
    """The data version of each znode in the reply."""
    watch: bool = False
    position: int = -1
    """The reply's position among all replies and events that the client has received."""
    check_reply: Callable[[int, bytes], None] | None = field(default=None, repr=False)
    """Checks the error code and the body of the reply when it arrives."""

    @property
    def is_acknowledged(self) -> bool:
        return self.code == OK

    @property
    def has_set_watch(self) -> bool:
        """True if the reply means that a requested watch was set. `exists` sets one on a missing znode too."""
        return self.code == OK or (self.kind is Kind.EXISTS and self.code == NO_NODE)


@dataclass(slots=True)
class Event:
    """A watch event. `zxid` is the zxid of the change, or not positive if the server did not send one."""

    client: str
    connection: int
    path: str
    type: int
    position: int
    at_s: float
    zxid: int = 0


@dataclass(slots=True)
class Resume:
    """The reply to a client's setWatches. After this reply, the client's watches are active on the new connection."""

    client: str
    connection: int
    position: int
    zxid: int


@dataclass(slots=True)
class SessionLife:
    """One session as its client knows it."""

    session_id: int
    client: str
    timeout_ms: int
    opened_s: float
    last_sent_s: float
    """When the client last sent something that the server may have received."""
    silence_s: float = 0.0
    """The longest time during which the client sent nothing that the server could have received."""
    ended: str = ""
    """How the session ended: "closed" or "expired". Empty while the client considers it alive."""
    ended_s: float = 0.0
    ephemerals: dict[str, Operation] = field(default_factory=dict)

    def record_send(self, now_s: float) -> None:
        """Records that the client sends something that the server may receive."""
        self.silence_s = max(self.silence_s, now_s - self.last_sent_s)
        self.last_sent_s = now_s


@dataclass(slots=True)
class History:
    """All requests, events and sessions of one run."""

    operations: list[Operation] = field(default_factory=list)
    events: list[Event] = field(default_factory=list)
    sessions: dict[int, SessionLife] = field(default_factory=dict)
    resumes: list[Resume] = field(default_factory=list)
    skipped: list[tuple[int, int]] = field(default_factory=list)
    """The zxid ranges (exclusive start, inclusive end) that some server received only as part of a snapshot."""
    shares_zxids: bool = False
    """True if concurrent, unrelated writes may share a zxid, as they do on an external etcd."""

    def acknowledged_writes(self) -> list[Operation]:
        """Returns the writes that were answered with success."""
        return [operation for operation in self.operations if operation.kind in WRITES and operation.is_acknowledged]


class Progress:
    """Finds the highest zxid that had been acknowledged at a given time."""

    def __init__(self, acknowledged: Iterable[Operation]) -> None:
        self._answered_s: Final[list[float]] = []
        self._zxids: Final[list[int]] = []
        highest = 0
        for write in sorted(acknowledged, key=lambda done: done.returned_s):
            highest = max(highest, write.zxid)
            self._answered_s.append(write.returned_s)
            self._zxids.append(highest)

    def before(self, moment_s: float) -> int:
        """Returns the highest zxid acknowledged to any client before `moment_s`, or 0 if there is none."""
        position = bisect_left(self._answered_s, moment_s)
        return self._zxids[position - 1] if position else 0
