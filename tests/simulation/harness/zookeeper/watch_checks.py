"""Watches: an event comes before the answer that shows its change, none is lost, and none comes twice.

A one-shot watch that was set at one zxid must have fired before its client is answered with a zxid at or past the next
change, over reconnections too, unless its session has ended. A lasting one must tell each change between two answers of
its connection.

The answer to a delete does not tell the delete's own zxid. It is above all that had been answered when the delete was
asked for, and not above what its answer shows:

    delete /a    asked for after somebody was told 0x20, answered with 0x25       above 0x20, at 0x25 at the latest
    a watch set at 0x20 must have fired before an answer with 0x25; one set at 0x21 may be younger than the delete

A server that gets a part of the log as a snapshot fires for what is different: a node that came and went is not told,
and of several changes of one node a lasting watch hears the last.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from dataclasses import dataclass
from typing import Final

from tests.simulation.harness.zookeeper.history import OK, Event, History, Kind, Operation, Progress, Resume, require

CREATED: Final = 1
DELETED: Final = 2
DATA_CHANGED: Final = 3
CHILDREN_CHANGED: Final = 4

DATA: Final = "data"
CHILD: Final = "children"
KINDS_OF: Final = {
    CREATED: (DATA,),
    DELETED: (DATA, CHILD),
    DATA_CHANGED: (DATA,),
    CHILDREN_CHANGED: (CHILD,),
}
"""Which one-shot watches of its path an event takes with it."""
LASTING: Final = {Kind.ADD_WATCH: False, Kind.ADD_RECURSIVE_WATCH: True}
"""Whether the watch is recursive."""


@dataclass(frozen=True, slots=True)
class Change:
    """What an acknowledged write did to one node, or to its list of children."""

    type: int
    path: str
    after: int
    latest: int

    def is_within(self, spans: list[tuple[int, int]]) -> bool:
        """Whether it may have happened in one of them."""
        return any(first < self.latest and self.after < last for first, last in spans)


class _NextChanges:
    """Of one node, for watches of one kind."""

    def __init__(self, changes: list[Change]) -> None:
        changes.sort(key=lambda change: change.after)
        self._after: Final = [change.after for change in changes]
        self._latest: Final = [change.latest for change in changes]
        for place in range(len(changes) - 2, -1, -1):
            self._latest[place] = min(self._latest[place], self._latest[place + 1])

    def due(self, zxid: int) -> int | None:
        """The zxid at which a watch set at this one must have fired."""
        place = bisect_left(self._after, zxid)
        return self._latest[place] if place < len(self._latest) else None


@dataclass(slots=True)
class _Watch:
    """One that fires once. `is_for_creation`: set on a node that was not there. Such a one is lost if the node comes
    and goes while its client is away."""

    due: int | None
    connection: int
    is_for_creation: bool


@dataclass(slots=True)
class _Span:
    """A lasting watch on one connection, from one zxid to another."""

    path: str
    is_recursive: bool
    connection: int
    first: int
    last: int

    def covers(self, event_type: int, path: str) -> bool:
        """Whether it tells of such an event."""
        if path == self.path:
            return not (self.is_recursive and event_type == CHILDREN_CHANGED)
        return self.is_recursive and event_type != CHILDREN_CHANGED and path.startswith(self.path.rstrip("/") + "/")


def check_watches(history: History) -> None:
    """Every client's events against all acknowledged writes."""
    changes = _changes_of(history)
    each_told = [change for change in changes if not change.is_within(history.skipped)]
    by_kind: dict[tuple[str, str], list[Change]] = defaultdict(list)
    for change in changes:
        if change.type != DATA_CHANGED and change.is_within(history.skipped):
            continue  # It may have been undone by the end of what was skipped; a new value is a difference for ever.
        for kind in KINDS_OF[change.type]:
            by_kind[kind, change.path].append(change)
    following = {place: _NextChanges(found) for place, found in by_kind.items()}
    moments: dict[str, list[Operation | Event | Resume]] = defaultdict(list)
    for operation in history.operations:
        if operation.place >= 0:
            moments[operation.client].append(operation)
    for event in history.events:
        moments[event.client].append(event)
    for resume in history.resumes:
        moments[resume.client].append(resume)
    for client in sorted(moments):
        told = _ClientWatches(client, following)
        for moment in sorted(moments[client], key=lambda moment: moment.place):
            told.take(moment)
        told.check_lasting(each_told)


def _changes_of(history: History) -> list[Change]:
    writes = history.acknowledged_writes()
    progress = Progress(writes)
    changes: list[Change] = []
    for write in writes:
        if write.kind in (Kind.SET, Kind.MULTI):
            changes += [Change(DATA_CHANGED, path, write.zxid - 1, write.zxid) for path in write.values]
        elif write.kind in (Kind.CREATE_SEQUENTIAL, Kind.CREATE_EPHEMERAL):
            assert isinstance(write.result, str)
            changes.append(Change(CREATED, write.result, write.zxid - 1, write.zxid))
            changes.append(Change(CHILDREN_CHANGED, _parent(write.result), write.zxid - 1, write.zxid))
        elif write.kind is Kind.DELETE:
            after = progress.before(write.called_s)
            changes.append(Change(DELETED, write.path, after, write.seen_zxid))
            changes.append(Change(CHILDREN_CHANGED, _parent(write.path), after, write.seen_zxid))
    return changes


def _parent(path: str) -> str:
    return path[: path.rindex("/")] or "/"


class _ClientWatches:
    """What one client has set, as its answers and events come."""

    def __init__(self, client: str, following: dict[tuple[str, str], _NextChanges]) -> None:
        self._client: Final = client
        self._following: Final = following
        self._once: Final[dict[tuple[str, str], _Watch]] = {}
        self._lasting: Final[dict[tuple[str, bool], _Span]] = {}
        """Those that the client counts on."""
        self._spans: Final[list[_Span]] = []
        self._heard: Final[dict[tuple[int, int, str], list[int]]] = defaultdict(list)
        self._shown: Final[dict[int, int]] = defaultdict(int)
        """Of each connection, the highest zxid of its answers."""
        self._session_id = 0

    def take(self, moment: Operation | Event | Resume) -> None:
        """The next that the client received."""
        if isinstance(moment, Event):
            self._take_event(moment)
        elif isinstance(moment, Resume):
            self._take_resume(moment)
        else:
            self._take_answer(moment)

    def _due(self, kind: str, path: str, zxid: int) -> int | None:
        following = self._following.get((kind, path))
        return None if following is None else following.due(zxid)

    def _take_event(self, event: Event) -> None:
        what = f"{self._client} was told of {event}"
        watches = [kind for kind in KINDS_OF[event.type] if self._once.pop((kind, event.path), None)]
        spans = [span for span in self._lasting.values() if span.connection == event.connection]
        is_wanted = bool(watches) or any(span.covers(event.type, event.path) for span in spans)
        require(is_wanted, f"{what} without a watch, or twice")
        if event.zxid > 0:
            shown = self._shown[event.connection]
            require(event.zxid > shown, f"{what} after an answer with {shown:#x}")
            heard = self._heard[event.connection, event.type, event.path]
            # A session takes all its ephemerals with it at one zxid, and a lasting watch tells of each.
            require(event.type == CHILDREN_CHANGED or event.zxid not in heard, f"{what} twice")
            heard.append(event.zxid)

    def _take_resume(self, resume: Resume) -> None:
        for (kind, path), watch in self._once.items():
            watch.connection = resume.connection
            if watch.is_for_creation:
                watch.due = self._due(kind, path, resume.zxid)
        for path, is_recursive in list(self._lasting):
            self._begin_span(path, is_recursive, resume.connection, resume.zxid)
        self._shown[resume.connection] = max(self._shown[resume.connection], resume.zxid)

    def _begin_span(self, path: str, is_recursive: bool, connection: int, zxid: int) -> None:
        span = _Span(path, is_recursive, connection, zxid, zxid)
        self._lasting[path, is_recursive] = span
        self._spans.append(span)

    def _take_answer(self, answer: Operation) -> None:
        if answer.session_id != self._session_id:
            self._session_id = answer.session_id
            self._once.clear()
            self._lasting.clear()
        shown = self._shown[answer.connection] = max(self._shown[answer.connection], answer.seen_zxid)
        for (kind, path), watch in self._once.items():
            is_due = watch.due is not None and watch.due <= shown and watch.connection == answer.connection
            require(not is_due, f"{answer} came before the event for {watch}, set on {kind} of {path}")
        for span in self._lasting.values():
            if span.connection == answer.connection:
                span.last = shown
        self._set(answer)

    def _set(self, answer: Operation) -> None:
        """The watch that the request asked for, or no longer wants."""
        path, connection = answer.path, answer.connection
        if answer.watch and answer.has_set_watch:
            kind = CHILD if answer.kind is Kind.CHILDREN else DATA
            due = self._due(kind, path, answer.seen_zxid)
            self._once.setdefault((kind, path), _Watch(due, connection, answer.code != OK))
        elif answer.code == OK and answer.kind in LASTING:
            is_recursive = LASTING[answer.kind]
            if (path, is_recursive) not in self._lasting:
                self._begin_span(path, is_recursive, connection, answer.seen_zxid)
        elif answer.code == OK and answer.kind is Kind.REMOVE_WATCHES:
            for kind in (DATA, CHILD):
                self._once.pop((kind, path), None)
            for is_recursive in (False, True):
                self._lasting.pop((path, is_recursive), None)

    def check_lasting(self, changes: list[Change]) -> None:
        """Each change in the span of a lasting watch was told."""
        for span in self._spans:
            for change in changes:
                if change.after < span.first or change.latest > span.last or not span.covers(change.type, change.path):
                    continue
                heard = self._heard[span.connection, change.type, change.path]
                is_told = any(change.after < zxid <= change.latest for zxid in heard)
                require(is_told, f"{self._client} was not told of {change}, though it has {span}")
