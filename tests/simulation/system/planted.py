"""Bugs that the simulator must find: each is planted by patching a method of the product for the time of a run.

They are the worst that a store and a bridge can have. That every one is found is what makes a run without findings
mean something.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final
from unittest.mock import patch

from etcdcore.member.driver.driver import Driver
from etcdcore.member.state.checkpoint import Checkpoints
from etcdcore.raft.messages import SnapshotMeta
from etcdcore.raft.raw_node import Ready
from etcdcore.storage.wal import WalGroup, _WalReader
from etcdcore.storage.wal_writer import WalWriter
from tests.simulation.harness.disk import SimDisk
from zkbridge.backend.embedded.store import EmbeddedBackend
from zkbridge.errors import OK
from zkbridge.server.feed import RevisionFeed
from zkbridge.server.frontend import read_requests
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.overlay import Overlay
from zkbridge.watches import table
from zkbridge.watches.table import WatchTable


@contextmanager
def answer_before_the_sync() -> Iterator[None]:
    """The log's thread reports a group before it writes it."""
    persist = WalWriter._persist

    def hasty(self: WalWriter, group: WalGroup) -> None:
        if group.token is not None:
            self._loop.call_soon_threadsafe(self._on_durable, group.token)
        persist(self, group)

    with patch.object(WalWriter, "_persist", hasty):
        yield


@contextmanager
def apply_before_commit() -> Iterator[None]:
    """Entries count as persisted in the moment in which they are given to the log."""
    perform = Driver._perform

    def eager(self: Driver, ready: Ready) -> None:
        perform(self, ready)
        if ready.entries:
            self.raft.persisted(ready.entries[-1].index, ready.entries[-1].term)

    with patch.object(Driver, "_perform", eager):
        yield


@contextmanager
def event_after_the_answer() -> Iterator[None]:
    """Watches fire only when the answers of their revision have been queued."""
    applied = RevisionFeed.writes_applied
    fire = WatchTable.fire

    def late(self: RevisionFeed, revision: int, tokens: Any) -> None:
        held: list[tuple[Any, ...]] = []
        with patch.object(WatchTable, "fire", lambda table, *arguments: held.append((table, *arguments))):
            applied(self, revision, tokens)
        for arguments in held:
            fire(*arguments)

    with patch.object(RevisionFeed, "writes_applied", late):
        yield


@contextmanager
def ephemeral_left_behind() -> Iterator[None]:
    """The end of a session forgets the ephemerals that are still in flight, and its lease, which would take them."""
    ephemerals = Overlay.ephemerals_of

    def some(self: Overlay, session_id: int) -> Any:
        return [path for path in ephemerals(self, session_id) if not self.is_pending(path)]

    with (
        patch.object(Overlay, "ephemerals_of", some),
        patch.object(EmbeddedBackend, "revoke_lease", lambda self, lease_id: None),
    ):
        yield


@contextmanager
def unsynced_page_believed() -> Iterator[None]:
    """A checkpoint does not sync the engine, and the log is cut below what it has not on the disk."""

    def marks_only(self: Checkpoints, meta: SnapshotMeta) -> bool:
        self._parts.snapshots.save(meta)
        return True

    with patch.object(Checkpoints, "_sync_engine", marks_only):
        yield


@contextmanager
def cached_log_tail_believed() -> Iterator[None]:
    """A start reads the log's tail from the page cache, and only syncs it."""
    with patch.object(_WalReader, "_rewrite_last_group", lambda self, descriptor, *rest: self._ops.sync(descriptor)):
        yield


@contextmanager
def cached_commits_believed() -> Iterator[None]:
    """A start in the same boot goes on from the engine's last commit."""
    with patch.object(SimDisk, "open_engine", lambda self: None):
        yield


@contextmanager
def lease_renewed_by_a_dead_connection() -> Iterator[None]:
    """A session that nobody speaks for any more is taken for heard with every tick."""
    expired = SessionTable.expired

    def never(self: SessionTable, now_ms: int) -> Any:
        for session in expired(self, now_ms):
            self.touch(session, now_ms)
        return []

    with patch.object(SessionTable, "expired", never):
        yield


@contextmanager
def watch_lost_at_reattach() -> Iterator[None]:
    """setWatches is answered and sets nothing."""
    with patch.object(read_requests, "resume_watches", lambda *arguments: OK):
        yield


@contextmanager
def child_events_lost() -> Iterator[None]:
    """Who watches the children of a node is not told that one came or went."""
    with patch.object(WatchTable, "_fire_parent", lambda *arguments: None):
        yield


@contextmanager
def deletion_events_lost() -> Iterator[None]:
    """Who watches a node is not told that it went."""
    with patch.object(WatchTable, "_fire_deleted", lambda *arguments: None):
        yield


@contextmanager
def lasting_watches_told_nothing() -> Iterator[None]:
    """Those of addWatch are taken, and left out when something happens."""
    with patch.object(table, "_union", lambda one_shot, lasting: one_shot):
        yield


PLANTED: Final = {
    "answer before the sync": answer_before_the_sync,
    "apply before commit": apply_before_commit,
    "event after the answer": event_after_the_answer,
    "ephemeral left behind": ephemeral_left_behind,
    "unsynced page believed": unsynced_page_believed,
    "lease renewed by a dead connection": lease_renewed_by_a_dead_connection,
    "watch lost at reattach": watch_lost_at_reattach,
    "child events lost": child_events_lost,
    "deletion events lost": deletion_events_lost,
    "lasting watches told nothing": lasting_watches_told_nothing,
}
