"""Checks the clients' history against ZooKeeper's guarantees, which hold under all faults.

Each check raises `Broken` on a violation. Zxids order all writes, and every reply has a zxid. So checking
linearizability needs no search for an order.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict

from tests.simulation.harness.zookeeper.history import (
    OK,
    UNKNOWN,
    WRITES,
    Broken,
    History,
    Kind,
    Operation,
    Progress,
    require,
)
from tests.simulation.harness.zookeeper.watch_checks import check_watches


def check_all(history: History) -> None:
    """Runs all checks that need only the history, and no server state."""
    check_write_order(history)
    check_session_order(history)
    check_reads(history)
    check_sequential_names(history)
    check_watches(history)
    check_expiry(history)


def check_write_order(history: History) -> None:
    """Checks that acknowledged writes have distinct zxids, in an order that agrees with real time.

    A write that was answered before another one was sent has the lower zxid. With `history.shares_zxids`, zxids must
    differ only between writes of one znode, and between creates under one parent.
    """
    writes = history.acknowledged_writes()
    seen: dict[tuple[int, str], Operation] = {}
    for write in writes:
        if write.kind not in (Kind.DELETE, Kind.CLOSE):  # Their replies do not contain their own zxid.
            for subject in _subjects(write) if history.shares_zxids else [""]:
                other = seen.setdefault((write.zxid, subject), write)
                require(other is write, f"{write} and {other} have the same zxid")
    progress = Progress(writes)
    for write in writes:
        before = progress.before(write.called_s)
        require(before < write.zxid, f"{write} was sent after {before:#x} was acknowledged, but its zxid is not higher")


def _subjects(write: Operation) -> list[str]:
    """Returns the paths whose data the write sets or, for a create, the parent's path with a trailing slash."""
    if write.kind in (Kind.CREATE_SEQUENTIAL, Kind.CREATE_EPHEMERAL):
        return [write.path[: write.path.rindex("/") + 1]]
    return list(write.values)


def check_session_order(history: History) -> None:
    """Checks that the zxids that a session sees never decrease, also across reconnects, and include its own writes."""
    latest: dict[int, int] = {}
    for operation in sorted(history.operations, key=lambda done: (done.client, done.position)):
        if operation.code is None or operation.code != 0 or operation.kind is Kind.CLOSE:
            continue
        before = latest.get(operation.session_id, 0)
        shown = operation.seen_zxid
        require(shown >= max(before, operation.zxid), f"{operation} shows {shown:#x} after {before:#x} was shown")
        latest[operation.session_id] = shown


def check_reads(history: History) -> None:
    """Checks that each read returns the last write up to the read's zxid.

    A read after a sync must also reflect every write that was acknowledged before the sync.
    """
    written: dict[str, list[tuple[int, bytes]]] = defaultdict(list)
    unknown: dict[str, set[bytes]] = defaultdict(set)
    for operation in history.operations:
        if operation.kind not in (Kind.SET, Kind.MULTI):
            continue
        for path, value in operation.values.items():
            if operation.is_acknowledged:
                written[path].append((operation.zxid, value))
            elif operation.code is None:
                unknown[path].add(value)
    for writes in written.values():
        writes.sort()
    progress = Progress(history.acknowledged_writes())
    for read in history.operations:
        if read.kind not in (Kind.GET, Kind.SYNC_GET) or not read.is_acknowledged:
            continue
        writes = written[read.path]
        position = bisect_right(writes, (read.zxid, b"\xff")) - 1
        if position >= 0 and writes[position][0] > read.mzxid:
            raise Broken(f"{read} does not show the write {writes[position]} that was acknowledged")
        matching = [value for zxid, value in writes if zxid == read.mzxid]
        if matching:
            require(read.result == matching[0], f"{read} shows another value than the write with its mzxid put")
        elif read.result:
            assert isinstance(read.result, bytes)
            require(read.result in unknown[read.path], f"{read} shows a value that no write put at its mzxid")
        require(read.mzxid <= read.zxid, f"{read} has an mzxid above its zxid")
        if read.kind is Kind.SYNC_GET:
            before = progress.before(read.called_s)
            require(read.zxid >= before, f"{read} misses {before:#x}, acknowledged before its sync")


def check_sequential_names(history: History) -> None:
    """Checks that sequence numbers are unique and grow with the zxid."""
    created = [done for done in history.acknowledged_writes() if done.kind is Kind.CREATE_SEQUENTIAL]
    created.sort(key=lambda done: done.zxid)
    numbers: dict[str, int] = {}
    for done in created:
        assert isinstance(done.result, str)
        prefix = done.path
        number = int(done.result[len(prefix) :])
        require(number > numbers.get(prefix, -1), f"{done} has a number that is not greater than all before")
        numbers[prefix] = number


def check_expiry(history: History) -> None:
    """Checks that a session expires only after its client has been silent.

    Clients ping every third of the timeout, and pings can be delayed. So a silence of half the timeout is accepted as a
    cause.
    """
    closing = {operation.session_id for operation in history.operations if operation.kind is Kind.CLOSE}
    for life in history.sessions.values():
        # A session that the client asked to close may have ended without the client getting the reply.
        if life.ended == "expired" and life.session_id not in closing:
            silence_s = max(life.silence_s, life.ended_s - life.last_sent_s)
            require(silence_s * 2000 > life.timeout_ms, f"{life} expired though its client was never silent for long")


def check_acknowledged(history: History, data: dict[str, tuple[bytes, int, int]]) -> None:
    """Checks that every acknowledged write is in the tree, unless a later write replaced it.

    `data` maps each path to its data, its mzxid and its ephemeral owner.
    """
    last: dict[str, Operation] = {}
    for write in history.acknowledged_writes():
        if write.kind in (Kind.SET, Kind.MULTI):
            for path in write.values:
                if path not in last or last[path].zxid < write.zxid:
                    last[path] = write
        elif write.kind is Kind.CREATE_SEQUENTIAL:
            assert isinstance(write.result, str)
            require(write.result in data, f"{write} was acknowledged and is gone")
    for path, write in last.items():
        require(path in data, f"{path} is gone, last written by {write}")
        value, mzxid, _ = data[path]
        require(mzxid >= write.zxid, f"{path} is at {mzxid:#x}, but {write} was acknowledged")
        if mzxid == write.zxid:
            require(value == write.values[path], f"{path} holds {value!r}, put was {write}")


def check_final(history: History, data: dict[str, tuple[bytes, int, int]], sessions: set[int]) -> None:
    """Checks the final tree: no acknowledged write is missing, and each ephemeral lives as long as its session."""
    check_acknowledged(history, data)
    for path, (_, _, owner) in data.items():
        if owner:
            require(owner in sessions, f"{path} is left behind by session {owner:#x}, which is over")
    for life in history.sessions.values():
        if life.session_id in sessions:
            require(not life.ended, f"session {life.session_id:#x} lives, but its client saw it {life.ended}")
            for path, created in life.ephemerals.items():
                deletes = [
                    done
                    for done in history.operations
                    if done.kind is Kind.DELETE and done.path == path and done.code in (0, None)
                ]
                if not deletes:
                    require(path in data, f"{path} is gone though its session lives, {created}")


def check_refused(history: History, stored: set[tuple[str, bytes | None]]) -> None:
    """Checks that a write that was answered with an error code is in no revision of the store.

    `stored` has each path with each value that it ever had. A sequential znode is listed under its prefix.
    """
    for write in history.operations:
        if write.kind in WRITES and write.code not in (OK, UNKNOWN):
            require(stored.isdisjoint(write.values.items()), f"{write} was refused, and is applied")


def write_count(history: History) -> int:
    """Returns the number of acknowledged writes."""
    return sum(1 for operation in history.operations if operation.kind in WRITES and operation.is_acknowledged)
