"""The watch table of one server: records which connections watch which paths, and sends them events.

There is one map for each of the four kinds of watch. ZooKeeper instead keeps a data table and a child table, and stores
a set of watch modes for each connection and path. The two layouts are equivalent:

    map          in ZooKeeper's tables                    set by
    _data        data, STANDARD                           exists, getData
    _child       child, STANDARD                          getChildren, getChildren2
    _persistent  data and child, PERSISTENT (always both) addWatch mode 0
    _recursive   data, RECURSIVE                          addWatch mode 1

Example: connection A calls getData(/a) and getChildren(/), and connection B calls addWatch(/, recursive).

    write        event for A             event for B           watches left
    setData /a   NodeDataChanged /a      NodeDataChanged /a    A child /, B recursive /
    delete /a    NodeChildrenChanged /   NodeDeleted /a        B recursive /

A recursive watch never gets NodeChildrenChanged.

Invariants:
1. Each of the four maps lists a connection under a path if and only if the connection's `_Watched` lists that path for
   the same kind of watch. A path without watchers has no entry.
2. A connection receives each event at most once, however many of its watches match.
3. An event removes the one-shot watches that it matches, even if the ACL hides the event from their connections.
4. After `drop`, a connection disappears from the connection counts and listings at once. `sweep` removes its watches in
   batches, and until then events may still be sent to the connection.

Source: ZooKeeper WatchManager.triggerWatch, DataTree (3.9); docs/zookeeper-protocol.md.
"""

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Sequence
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.errors import MARSHALLING_ERROR, NO_WATCHER, OK, ProtocolError
from zkbridge.summary import Summary
from zkbridge.tree.acl import OPEN_ACL, READ, Acl, Credentials, check_acl
from zkbridge.tree.changes import Change, DataSet, ZnodeCreated, ZnodeDeleted
from zkbridge.tree.paths import ancestors_of_lengths
from zkbridge.tree.replica import Replica
from zkbridge.watches.events import (
    NODE_CHILDREN_CHANGED,
    NODE_CREATED,
    NODE_DATA_CHANGED,
    NODE_DELETED,
    encode_event,
)

WATCHER_CHILDREN: Final = 1
WATCHER_DATA: Final = 2
WATCHER_ANY: Final = 3
WATCHER_PERSISTENT: Final = 4
WATCHER_PERSISTENT_RECURSIVE: Final = 5

LENGTH_BYTES: Final = 4

WATCHES_OF_ONE_KIND_MAX: Final = 1_000_000
"""The most watches of one kind (data, child, persistent or recursive) on one connection. ZooKeeper has no limit.

A watch takes about 200 bytes, so one connection's watches take less than 1 GB of memory. A connection that exceeds the
limit is closed, because silently ignoring a watch would break the client.
"""

SWEEP_STEP: Final = 1000
"""The most watches of a closed connection that one call of `WatchTable.sweep` removes."""


@mypyc_attr(allow_interpreted_subclasses=True)
class Watcher(ABC):
    """The base class of a connection that can receive watch events. Watchers are compared and hashed by identity."""

    __slots__ = ("credentials",)

    def __init__(self, credentials: Credentials) -> None:
        # Subclasses must not redeclare this slot: compiled code reads it at a fixed offset in this class.
        self.credentials = credentials

    @abstractmethod
    def send(self, frame: bytes) -> None:
        """Queues one encoded event for the client. An implementation must not call back into the watch table."""


@final
class _Watched:
    """The paths that one connection watches, by kind of watch.

    `is_listed` is set once the connection has had a data, persistent or recursive watch. ZooKeeper's four-letter words
    list and count such a connection even after its last watch has fired.
    """

    __slots__ = ("child", "data", "is_listed", "persistent", "recursive")

    def __init__(self) -> None:
        self.data: Final[set[str]] = set()
        self.child: Final[set[str]] = set()
        self.persistent: Final[set[str]] = set()
        self.recursive: Final[set[str]] = set()
        self.is_listed = False


# Ordered by registration, so that event order does not depend on memory addresses. The value saves a lookup.
_Watchers = dict[Watcher, _Watched]


@final
class WatchTable:
    """Holds the watches of all connections of this server, and fires their events."""

    __slots__ = (
        "_child",
        "_data",
        "_deleted_acls",
        "_dropped",
        "_persistent",
        "_recursive",
        "_recursive_lengths",
        "_watched",
        "_watches_max",
        "changed",
        "children_changed",
        "created",
        "deleted",
        "event_bytes",
    )

    def __init__(self, watches_max: int = WATCHES_OF_ONE_KIND_MAX) -> None:
        self._watches_max: Final = watches_max
        self._data: Final[dict[str, _Watchers]] = {}
        self._child: Final[dict[str, _Watchers]] = {}
        self._persistent: Final[dict[str, _Watchers]] = {}
        self._recursive: Final[dict[str, _Watchers]] = {}
        self._recursive_lengths: Final[set[int]] = set()
        """The string lengths of all paths that have or had a recursive watch.

        To find the recursive watches above a znode, only the ancestor paths of these lengths need to be looked up.
        """
        self._watched: Final[dict[Watcher, _Watched]] = {}
        self._dropped: Final[deque[tuple[Watcher, _Watched]]] = deque()
        self._deleted_acls: Final[dict[str, Acl]] = {}
        """The last ACL of each znode that the current revision deletes. It decides who may receive that znode's events.

        The map is filled only when an event needs it.
        """
        # The number of watchers per event, for mntr. Events without watchers are not counted.
        self.created: Final = Summary()
        self.deleted: Final = Summary()
        self.changed: Final = Summary()
        self.children_changed: Final = Summary()
        self.event_bytes = 0
        """The total bytes of all events sent. As in ZooKeeper, length prefixes are not counted."""

    # Registration.

    def add_data(self, path: str, watcher: Watcher) -> None:
        """Registers the one-shot watch of exists or getData. Raises ProtocolError if the client has too many."""
        watched = self._watched_of(watcher)
        watched.is_listed = True
        self._register(self._data, watched.data, path, watcher, watched)

    def add_child(self, path: str, watcher: Watcher) -> None:
        """Registers the one-shot watch of getChildren. Raises ProtocolError if the client has too many."""
        watched = self._watched_of(watcher)
        self._register(self._child, watched.child, path, watcher, watched)

    def add_persistent(self, path: str, watcher: Watcher, recursive: bool) -> None:
        """Registers a persistent or recursive watch (addWatch). Raises ProtocolError if the client has too many."""
        watched = self._watched_of(watcher)
        watched.is_listed = True
        if recursive:
            self._register(self._recursive, watched.recursive, path, watcher, watched)
            self._recursive_lengths.add(len(path))
        else:
            self._register(self._persistent, watched.persistent, path, watcher, watched)

    def check(self, path: str, watcher_type: int, watcher: Watcher) -> int:
        """Answers checkWatches: OK if the watch exists, NO_WATCHER if not, MARSHALLING_ERROR for an unknown type."""
        if watcher_type < WATCHER_CHILDREN or watcher_type > WATCHER_PERSISTENT_RECURSIVE:
            return MARSHALLING_ERROR
        watched = self._watched.get(watcher)
        if watched is None:
            return NO_WATCHER
        wants_any = watcher_type == WATCHER_ANY
        found = (
            ((wants_any or watcher_type == WATCHER_CHILDREN) and path in watched.child)
            or ((wants_any or watcher_type == WATCHER_DATA) and path in watched.data)
            or ((wants_any or watcher_type == WATCHER_PERSISTENT) and path in watched.persistent)
            or ((wants_any or watcher_type == WATCHER_PERSISTENT_RECURSIVE) and path in watched.recursive)
        )
        return OK if found else NO_WATCHER

    def remove(self, path: str, watcher_type: int, watcher: Watcher) -> int:
        """Answers removeWatches: removes the matching watches and returns the same codes as `check`."""
        code = self.check(path, watcher_type, watcher)
        if code != OK:
            return code
        watched = self._watched[watcher]
        wants_any = watcher_type == WATCHER_ANY
        if wants_any or watcher_type == WATCHER_CHILDREN:
            _unregister(self._child, watched.child, path, watcher)
        if wants_any or watcher_type == WATCHER_DATA:
            _unregister(self._data, watched.data, path, watcher)
        if wants_any or watcher_type == WATCHER_PERSISTENT:
            _unregister(self._persistent, watched.persistent, path, watcher)
        if wants_any or watcher_type == WATCHER_PERSISTENT_RECURSIVE:
            _unregister(self._recursive, watched.recursive, path, watcher)
        return OK

    def drop(self, watcher: Watcher) -> None:
        """Unregisters a closed connection. Its watches stay in the table until calls of `sweep` remove them."""
        watched = self._watched.pop(watcher, None)
        if watched is not None:
            self._dropped.append((watcher, watched))

    @property
    def needs_sweep(self) -> bool:
        """True while the table still holds watches of closed connections. Call `sweep` to remove them."""
        return len(self._dropped) > 0

    def sweep(self) -> None:
        """Removes up to `SWEEP_STEP` watches of one closed connection, oldest connection first.

        The bound keeps a connection with many watches from blocking the event loop.
        """
        watcher, watched = self._dropped[0]
        left_count = SWEEP_STEP
        for path_map, paths in self._maps_of(watched):
            while paths:
                if not left_count:
                    return
                left_count -= 1
                _remove_cell(path_map, paths.pop(), watcher)
        self._dropped.popleft()

    # Firing.

    def fire(self, changes: list[Change], replica: Replica, zxid: int) -> None:
        """Sends the watch events for one revision's changes, in order.

        The in-memory tree `replica` must already include all these changes.
        """
        if not (self._data or self._child or self._persistent or self._recursive):
            return
        for change in changes:
            if isinstance(change, DataSet):
                path = change.path
                recipients = self._take_data_watchers(path)
                if recipients is not None:
                    self.changed.observe(len(recipients))
                    acl = self._acl_of(path, changes, replica)
                    self.event_bytes += _notify(recipients, encode_event(NODE_DATA_CHANGED, path, zxid), acl)
            elif isinstance(change, ZnodeCreated):
                path = change.path
                recipients = self._take_data_watchers(path)
                if recipients is not None:
                    self.created.observe(len(recipients))
                    self.event_bytes += _notify(recipients, encode_event(NODE_CREATED, path, zxid), change.acl)
                self._fire_parent(change.parent, changes, replica, zxid)
            elif isinstance(change, ZnodeDeleted):
                self._fire_deleted(change, zxid)
                self._fire_parent(change.parent, changes, replica, zxid)
        if self._deleted_acls:
            self._deleted_acls.clear()

    def _acl_of(self, path: str, changes: Sequence[Change], replica: Replica) -> Acl:
        """Returns the ACL that decides which watchers may receive a data or children event for `path`.

        This is the znode's ACL after all `changes`, or its last ACL if one of the changes deleted the znode. ZooKeeper
        uses the ACL at the time of the operation that caused the event. The two differ only if a later operation of the
        same multi changes the ACL.
        """
        znode = replica.znodes.get(path)
        if znode is not None:
            return znode.acl
        acls = self._deleted_acls
        if not acls:
            for change in changes:
                if isinstance(change, ZnodeDeleted):
                    acls.setdefault(change.path, change.acl)
        return acls.get(path, OPEN_ACL)  # The replica never had this znode. Without an ACL, ZooKeeper's check passes.

    def _fire_deleted(self, change: ZnodeDeleted, zxid: int) -> None:
        path = change.path
        recipients = self._take_data_watchers(path)
        # Persistent watches are in both of ZooKeeper's tables, so `recipients` includes them already.
        children = self._child.pop(path, None)
        if children is not None:
            for watched in children.values():
                watched.child.remove(path)
            if recipients is None:
                recipients = children
            else:
                recipients.update(children)
        if recipients is not None:
            self.deleted.observe(len(recipients))
            self.event_bytes += _notify(recipients, encode_event(NODE_DELETED, path, zxid), change.acl)

    def _fire_parent(self, parent: str, changes: Sequence[Change], replica: Replica, zxid: int) -> None:
        recipients = self._child.pop(parent, None)
        if recipients is not None:
            for watched in recipients.values():
                watched.child.remove(parent)
        if self._persistent:
            persistent = self._persistent.get(parent)
            if persistent is not None:
                recipients = _union(recipients, persistent)
        if recipients is not None:
            self.children_changed.observe(len(recipients))
            acl = self._acl_of(parent, changes, replica)
            self.event_bytes += _notify(recipients, encode_event(NODE_CHILDREN_CHANGED, parent, zxid), acl)

    def _take_data_watchers(self, path: str) -> _Watchers | None:
        """Returns the connections to notify when the znode at `path` is created, deleted or gets new data.

        Removes the one-shot data watches on `path`. The caller may modify the result.
        """
        recipients = self._data.pop(path, None)
        if recipients is not None:
            for watched in recipients.values():
                watched.data.remove(path)
        if self._persistent:
            persistent = self._persistent.get(path)
            if persistent is not None:
                recipients = _union(recipients, persistent)
        if self._recursive:
            for ancestor in ancestors_of_lengths(path, self._recursive_lengths):
                recursive = self._recursive.get(ancestor)
                if recursive is not None:
                    recipients = _union(recipients, recursive)
        return recipients

    # Counts and listings. ZooKeeper's four-letter words show the data table only, mntr counts both.

    def watch_count(self) -> int:
        """Returns the number of watches, for mntr's zk_watch_count.

        As in ZooKeeper, a persistent watch counts twice: as a data watch and as a child watch.
        """
        count = 0
        for watched in self._watched.values():
            count += _data_count(watched) + len(watched.child)
            for path in watched.persistent:
                if path not in watched.child:
                    count += 1
        return count

    def waiting_watchers(self) -> list[Watcher]:
        """Returns the connections that currently have a watch of any kind."""
        return [
            watcher
            for watcher, watched in self._watched.items()
            if watched.data or watched.child or watched.persistent or watched.recursive
        ]

    def data_summary(self) -> tuple[int, int, int]:
        """Returns the numbers of connections, paths and watches for `wchs`. As in ZooKeeper, it omits child watches."""
        connections = 0
        watches = 0
        for watched in self._watched.values():
            if watched.is_listed:
                connections += 1
                watches += _data_count(watched)
        paths = len(self._data)
        for path in self._persistent:
            if path not in self._data:
                paths += 1
        for path in self._recursive:
            if path not in self._data and path not in self._persistent:
                paths += 1
        return connections, paths, watches

    def listed_watchers(self) -> list[Watcher]:
        """Returns the open connections that have ever had a data, persistent or recursive watch."""
        return [watcher for watcher, watched in self._watched.items() if watched.is_listed]

    def data_path_lists(self, watcher: Watcher) -> list[list[str]]:
        """Returns three new lists: the paths of one connection's data, persistent and recursive watches.

        A path may be in several lists. For an unknown connection the result is one empty list.
        """
        watched = self._watched.get(watcher)
        if watched is None:
            return [[]]
        return [list(watched.data), list(watched.persistent), list(watched.recursive)]

    def all_data_path_lists(self) -> list[list[str]]:
        """Returns three new lists: all paths with data, persistent and recursive watches. A path may be in several."""
        return [list(self._data), list(self._persistent), list(self._recursive)]

    def data_watchers(self, path: str) -> list[Watcher]:
        """Returns the open connections that have a data, persistent or recursive watch on exactly this path."""
        found: _Watchers = {}
        for path_map in (self._data, self._persistent, self._recursive):
            found.update(path_map.get(path, {}))
        return [watcher for watcher in found if watcher in self._watched]

    def check_invariants(self) -> None:
        """Raises AssertionError if the index by path and the index by connection disagree (invariant 1)."""
        for watchers in (self._data, self._child, self._persistent, self._recursive):
            assert all(watchers.values()), "an empty inner map is kept"  # invariant 1
        everyone = [*self._watched.items(), *self._dropped]
        for watcher, watched in everyone:
            for path_map, paths in self._maps_of(watched):
                assert all(path_map[path][watcher] is watched for path in paths)  # invariant 1
        for index, path_map in enumerate((self._data, self._child, self._persistent, self._recursive)):
            cells = sum(len(watchers) for watchers in path_map.values())
            listed = sum(len(self._maps_of(watched)[index][1]) for _, watched in everyone)
            assert cells == listed, f"{cells} cells, {listed} listed"  # invariant 1

    def _maps_of(self, watched: _Watched) -> list[tuple[dict[str, _Watchers], set[str]]]:
        return [
            (self._data, watched.data),
            (self._child, watched.child),
            (self._persistent, watched.persistent),
            (self._recursive, watched.recursive),
        ]

    def _register(
        self, path_map: dict[str, _Watchers], paths: set[str], path: str, watcher: Watcher, watched: _Watched
    ) -> None:
        if path in paths:
            return
        if len(paths) >= self._watches_max:
            raise ProtocolError(f"the connection has {len(paths)} watches of one kind, expected fewer than that")
        paths.add(path)
        watchers = path_map.get(path)
        if watchers is None:
            path_map[path] = {watcher: watched}
        else:
            watchers[watcher] = watched

    def _watched_of(self, watcher: Watcher) -> _Watched:
        watched = self._watched.get(watcher)
        if watched is None:
            watched = self._watched[watcher] = _Watched()
        return watched


def _data_count(watched: _Watched) -> int:
    """Counts the distinct paths on which one connection has a data, persistent or recursive watch.

    Every metrics scrape calls this function, so it avoids iterating over the one-shot watches, which can number a
    million.
    """
    data = watched.data
    persistent = watched.persistent
    count = len(data)
    for path in persistent:
        if path not in data:
            count += 1
    for path in watched.recursive:
        if path not in data and path not in persistent:
            count += 1
    return count


def _unregister(path_map: dict[str, _Watchers], paths: set[str], path: str, watcher: Watcher) -> None:
    if path in paths:
        paths.remove(path)
        _remove_cell(path_map, path, watcher)


def _remove_cell(path_map: dict[str, _Watchers], path: str, watcher: Watcher) -> None:
    watchers = path_map[path]
    del watchers[watcher]
    if not watchers:
        del path_map[path]


def _union(first: _Watchers | None, second: _Watchers) -> _Watchers:
    """Returns the union of two maps of watchers, which the caller may modify.

    `first` is updated in place if it is given. `second` is never changed.
    """
    if first is None:
        return second.copy()
    first.update(second)
    return first


def _notify(recipients: _Watchers, frame: bytes, acl: Acl) -> int:
    """Sends an event to the recipients that may read the znode. Returns the bytes queued, without length prefixes."""
    if acl is OPEN_ACL:
        for watcher in recipients:
            watcher.send(frame)
        return (len(frame) - LENGTH_BYTES) * len(recipients)
    notified_count = 0
    # Clients of one host or user have equal ids and matching an address is slow, so each result is reused.
    verdicts: dict[tuple[tuple[str, str], ...], bool] = {}
    for watcher in recipients:
        credentials = watcher.credentials
        if not credentials.is_super:
            verdict = verdicts.get(credentials.ids)
            if verdict is None:
                verdict = verdicts[credentials.ids] = check_acl(acl, READ, credentials)
            if not verdict:
                continue
        notified_count += 1
        watcher.send(frame)
    return (len(frame) - LENGTH_BYTES) * notified_count
