"""Checks watch events: each arrives before any reply that reflects its change, none is lost, and none is repeated.

A one-shot watch must fire before its client gets a reply whose zxid is at or past the next change. This holds across
reconnects, unless the session has ended. A persistent watch must report each change between two replies on its
connection.

The reply to a delete does not contain the delete's own zxid. That zxid is above every zxid acknowledged before the
delete was sent, and at most the zxid in the reply's header:

    delete /a, sent after 0x20 was acknowledged, answered with 0x25: its zxid is in (0x20, 0x25]
    a watch set at 0x20 must fire before a reply with 0x25; a watch set at 0x21 may be newer than the delete

A server that receives a part of the log as a snapshot fires watches only for the differences. It does not report a
znode that was created and deleted in between, and of several changes of one znode it reports only the last.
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
"""Maps each event type to the kinds of one-shot watches that the event triggers on its path."""
PERSISTENT: Final = {Kind.ADD_WATCH: False, Kind.ADD_RECURSIVE_WATCH: True}
"""Maps each request type that adds a persistent watch to whether that watch is recursive."""


@dataclass(frozen=True, slots=True)
class Change:
    """An acknowledged change of one znode or of its children. Its zxid is above `after` and at most `latest`."""

    type: int
    path: str
    after: int
    latest: int

    def is_within(self, spans: list[tuple[int, int]]) -> bool:
        """Returns True if the change may have happened in one of the zxid ranges."""
        return any(first < self.latest and self.after < last for first, last in spans)


class _NextChanges:
    """The changes of one znode that trigger one kind of watch, indexed by zxid."""

    def __init__(self, changes: list[Change]) -> None:
        changes.sort(key=lambda change: change.after)
        self._after: Final = [change.after for change in changes]
        self._latest: Final = [change.latest for change in changes]
        for position in range(len(changes) - 2, -1, -1):
            self._latest[position] = min(self._latest[position], self._latest[position + 1])

    def due(self, zxid: int) -> int | None:
        """Returns the zxid by which a watch set at `zxid` must have fired, or None if no change follows."""
        position = bisect_left(self._after, zxid)
        return self._latest[position] if position < len(self._latest) else None


@dataclass(slots=True)
class _Watch:
    """A one-shot watch.

    `is_for_creation` marks a watch on a missing znode. Such a watch does not fire if the znode is created and deleted
    while the client is disconnected.
    """

    due: int | None
    connection: int
    is_for_creation: bool


@dataclass(slots=True)
class _Span:
    """The zxid range during which a persistent watch was set on one connection."""

    path: str
    is_recursive: bool
    connection: int
    first: int
    last: int

    def covers(self, event_type: int, path: str) -> bool:
        """Returns True if the watch reports this type of event on this path."""
        if path == self.path:
            return not (self.is_recursive and event_type == CHILDREN_CHANGED)
        return self.is_recursive and event_type != CHILDREN_CHANGED and path.startswith(self.path.rstrip("/") + "/")


def check_watches(history: History) -> None:
    """Checks every client's watch events against all acknowledged writes."""
    changes = _changes_of(history)
    reported_changes = [change for change in changes if not change.is_within(history.skipped)]
    by_kind: dict[tuple[str, str], list[Change]] = defaultdict(list)
    for change in changes:
        if change.type != DATA_CHANGED and change.is_within(history.skipped):
            continue  # A later change in the snapshot may have undone it. Only a new value always shows.
        for kind in KINDS_OF[change.type]:
            by_kind[kind, change.path].append(change)
    following = {position: _NextChanges(found) for position, found in by_kind.items()}
    moments: dict[str, list[Operation | Event | Resume]] = defaultdict(list)
    for operation in history.operations:
        if operation.position >= 0:
            moments[operation.client].append(operation)
    for event in history.events:
        moments[event.client].append(event)
    for resume in history.resumes:
        moments[resume.client].append(resume)
    for client in sorted(moments):
        tracked = _ClientWatches(client, following)
        for moment in sorted(moments[client], key=lambda moment: moment.position):
            tracked.take(moment)
        tracked.check_persistent(reported_changes)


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
    """Tracks one client's watches while its replies and events are replayed in order."""

    def __init__(self, client: str, following: dict[tuple[str, str], _NextChanges]) -> None:
        self._client: Final = client
        self._following: Final = following
        self._once: Final[dict[tuple[str, str], _Watch]] = {}
        self._persistent: Final[dict[tuple[str, bool], _Span]] = {}
        """The persistent watches that the client currently relies on, by path and recursiveness."""
        self._spans: Final[list[_Span]] = []
        self._event_zxids: Final[dict[tuple[int, int, str], list[int]]] = defaultdict(list)
        self._shown: Final[dict[int, int]] = defaultdict(int)
        """The highest zxid in the replies of each connection."""
        self._session_id = 0

    def take(self, moment: Operation | Event | Resume) -> None:
        """Updates the tracked watches with the next reply or event that the client received, and checks it."""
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
        what = f"{self._client} received {event}"
        watches = [kind for kind in KINDS_OF[event.type] if self._once.pop((kind, event.path), None)]
        spans = [span for span in self._persistent.values() if span.connection == event.connection]
        is_wanted = bool(watches) or any(span.covers(event.type, event.path) for span in spans)
        require(is_wanted, f"{what} without a watch, or twice")
        if event.zxid > 0:
            shown = self._shown[event.connection]
            require(event.zxid > shown, f"{what} after an answer with {shown:#x}")
            zxids = self._event_zxids[event.connection, event.type, event.path]
            # A session's ephemerals are all deleted at one zxid, and a persistent watch on the parent reports each.
            require(event.type == CHILDREN_CHANGED or event.zxid not in zxids, f"{what} twice")
            zxids.append(event.zxid)

    def _take_resume(self, resume: Resume) -> None:
        for (kind, path), watch in self._once.items():
            watch.connection = resume.connection
            if watch.is_for_creation:
                watch.due = self._due(kind, path, resume.zxid)
        for path, is_recursive in list(self._persistent):
            self._begin_span(path, is_recursive, resume.connection, resume.zxid)
        self._shown[resume.connection] = max(self._shown[resume.connection], resume.zxid)

    def _begin_span(self, path: str, is_recursive: bool, connection: int, zxid: int) -> None:
        span = _Span(path, is_recursive, connection, zxid, zxid)
        self._persistent[path, is_recursive] = span
        self._spans.append(span)

    def _take_answer(self, answer: Operation) -> None:
        if answer.session_id != self._session_id:
            self._session_id = answer.session_id
            self._once.clear()
            self._persistent.clear()
        shown = self._shown[answer.connection] = max(self._shown[answer.connection], answer.seen_zxid)
        for (kind, path), watch in self._once.items():
            is_due = watch.due is not None and watch.due <= shown and watch.connection == answer.connection
            require(not is_due, f"{answer} came before the event for {watch}, set on {kind} of {path}")
        for span in self._persistent.values():
            if span.connection == answer.connection:
                span.last = shown
        self._set(answer)

    def _set(self, answer: Operation) -> None:
        """Adds or removes the watch that the answered request names."""
        path, connection = answer.path, answer.connection
        if answer.watch and answer.has_set_watch:
            kind = CHILD if answer.kind is Kind.CHILDREN else DATA
            due = self._due(kind, path, answer.seen_zxid)
            self._once.setdefault((kind, path), _Watch(due, connection, answer.code != OK))
        elif answer.code == OK and answer.kind in PERSISTENT:
            is_recursive = PERSISTENT[answer.kind]
            if (path, is_recursive) not in self._persistent:
                self._begin_span(path, is_recursive, connection, answer.seen_zxid)
        elif answer.code == OK and answer.kind is Kind.REMOVE_WATCHES:
            for kind in (DATA, CHILD):
                self._once.pop((kind, path), None)
            for is_recursive in (False, True):
                self._persistent.pop((path, is_recursive), None)

    def check_persistent(self, changes: list[Change]) -> None:
        """Checks that each persistent watch reported every change in its zxid range."""
        for span in self._spans:
            for change in changes:
                if change.after < span.first or change.latest > span.last or not span.covers(change.type, change.path):
                    continue
                zxids = self._event_zxids[span.connection, change.type, change.path]
                is_reported = any(change.after < zxid <= change.latest for zxid in zxids)
                require(is_reported, f"{self._client} received no event for {change}, though it has {span}")
