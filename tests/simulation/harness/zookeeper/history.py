"""What clients did and what they were told, in order, for the checkers."""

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
    """A promise was broken."""


def require(condition: bool, text: str) -> None:
    """Raises Broken."""
    if not condition:
        raise Broken(text)


class Kind(Enum):
    """What a client asked for."""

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
    """One request. `code` is None while nobody knows what became of it: no answer came.

    `values` are what a write puts where; `result` is what a read saw, or the name of what was created.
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
    """Its own place in the order of writes, where the answer tells it; else, and of a read, `seen_zxid`."""
    seen_zxid: int = 0
    """How far its server was when it answered: requests that waited together are answered with one."""
    result: bytes | str | tuple[str, ...] | None = None
    mzxid: int = 0
    versions: dict[str, int] = field(default_factory=dict)
    """The data version of each node, as the answer showed it."""
    watch: bool = False
    place: int = -1
    """The place of its answer among all that its client received."""
    judge: Callable[[int, bytes], None] | None = field(default=None, repr=False)
    """Looks at the code and the body of the answer as soon as it is there."""

    @property
    def is_acknowledged(self) -> bool:
        return self.code == OK

    @property
    def has_set_watch(self) -> bool:
        """If it asked for one. `exists` watches what is not there, too."""
        return self.code == OK or (self.kind is Kind.EXISTS and self.code == NO_NODE)


@dataclass(slots=True)
class Event:
    """A watch that fired. `zxid` is that of the change, or not positive if the server did not tell."""

    client: str
    connection: int
    path: str
    type: int
    place: int
    at_s: float
    zxid: int = 0


@dataclass(slots=True)
class Resume:
    """The answer to a client's setWatches: from here on its watches are set on this connection."""

    client: str
    connection: int
    place: int
    zxid: int


@dataclass(slots=True)
class SessionLife:
    """One session as its client knows it."""

    session_id: int
    client: str
    timeout_ms: int
    opened_s: float
    heard_s: float
    """When the client last sent what the server may have received."""
    silence_s: float = 0.0
    """The longest time for which it sent nothing of the kind."""
    ended: str = ""
    """closed: the client was told so; expired: the server said so; empty: it lives, for all the client knows."""
    ended_s: float = 0.0
    ephemerals: dict[str, Operation] = field(default_factory=dict)

    def speaks(self, now_s: float) -> None:
        """The client sends something that the server may receive."""
        self.silence_s = max(self.silence_s, now_s - self.heard_s)
        self.heard_s = now_s


@dataclass(slots=True)
class History:
    """Everything of a run."""

    operations: list[Operation] = field(default_factory=list)
    events: list[Event] = field(default_factory=list)
    sessions: dict[int, SessionLife] = field(default_factory=dict)
    resumes: list[Resume] = field(default_factory=list)
    skipped: list[tuple[int, int]] = field(default_factory=list)
    """Zxids that some server has only as part of a snapshot: above the first, up to the second."""
    shares_zxids: bool = False
    """Whether unrelated writes of one moment may have one zxid, as on an etcd cluster."""

    def acknowledged_writes(self) -> list[Operation]:
        """Writes of which somebody was told that they are done."""
        return [operation for operation in self.operations if operation.kind in WRITES and operation.is_acknowledged]


class Progress:
    """How far writes were known to be, at any time."""

    def __init__(self, acknowledged: Iterable[Operation]) -> None:
        self._answered_s: Final[list[float]] = []
        self._zxids: Final[list[int]] = []
        highest = 0
        for write in sorted(acknowledged, key=lambda done: done.returned_s):
            highest = max(highest, write.zxid)
            self._answered_s.append(write.returned_s)
            self._zxids.append(highest)

    def before(self, moment_s: float) -> int:
        """The highest zxid that somebody had been told by then; 0 if there was none."""
        place = bisect_left(self._answered_s, moment_s)
        return self._zxids[place - 1] if place else 0
