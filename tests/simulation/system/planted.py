"""Bugs that the standalone simulator must catch. Each is a context manager that patches the product.

These are the worst bugs that a store or a server can have. Each of them must make a run fail, which shows that a
passing run is meaningful.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from etcdcore.member.driver.driver import Driver
from etcdcore.member.state.checkpoint import Checkpoints
from etcdcore.raft.messages import SnapshotMeta
from etcdcore.raft.raw_node import Ready
from etcdcore.storage.wal import WalGroup, _WalReader
from etcdcore.storage.wal_writer import WalWriter
from tests.simulation.harness.disk import SimDisk
from tests.simulation.harness.planted import plant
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
    """Makes the WAL's writer thread report a batch of records as durable before it writes the batch."""
    persist = WalWriter._persist

    def hasty(self: WalWriter, group: WalGroup) -> None:
        if group.token is not None:
            self._loop.call_soon_threadsafe(self._on_durable, group.token)
        persist(self, group)

    with plant(WalWriter, "_persist", hasty):
        yield


@contextmanager
def apply_before_commit() -> Iterator[None]:
    """Treats entries as persisted as soon as they are passed to the log."""
    perform = Driver._perform

    def eager(self: Driver, ready: Ready) -> None:
        perform(self, ready)
        if ready.entries:
            self.raft.persisted(ready.entries[-1].index, ready.entries[-1].term)

    with plant(Driver, "_perform", eager):
        yield


@contextmanager
def event_after_the_answer() -> Iterator[None]:
    """Sends a write's watch events after the replies for that write, instead of before."""
    applied = RevisionFeed.writes_applied
    fire = WatchTable.fire

    def late(self: RevisionFeed, revision: int, tokens: Any) -> None:
        held: list[tuple[Any, ...]] = []
        with plant(WatchTable, "fire", lambda table, *arguments: held.append((table, *arguments))):
            applied(self, revision, tokens)
        for arguments in held:
            fire(*arguments)

    with plant(RevisionFeed, "writes_applied", late):
        yield


@contextmanager
def ephemeral_left_behind() -> Iterator[None]:
    """Makes a closing session leave behind the ephemerals that have a write in flight.

    The session's lease is not revoked either, because the revocation would delete those ephemerals.
    """
    ephemerals = Overlay.ephemerals_of

    def some(self: Overlay, session_id: int) -> Any:
        return [path for path in ephemerals(self, session_id) if not self.is_pending(path)]

    with (
        plant(Overlay, "ephemerals_of", some),
        plant(EmbeddedBackend, "revoke_lease", lambda self, lease_id: None),
    ):
        yield


@contextmanager
def unsynced_page_trusted() -> Iterator[None]:
    """Skips the storage engine's sync before the WAL is truncated, so that a power failure can lose applied entries."""

    def marks_only(self: Checkpoints, meta: SnapshotMeta) -> bool:
        self._parts.snapshots.save(meta)
        return True

    with plant(Checkpoints, "_sync_engine", marks_only):
        yield


@contextmanager
def cached_log_tail_trusted() -> Iterator[None]:
    """Makes a starting server trust the log's tail in the page cache, and sync it without rewriting it."""
    with plant(_WalReader, "_rewrite_last_group", lambda self, descriptor, *rest: self._ops.sync(descriptor)):
        yield


@contextmanager
def cached_commits_trusted() -> Iterator[None]:
    """Makes a restarted server use the storage engine's last commit in the page cache, even if it was never synced."""
    with plant(SimDisk, "open_engine", lambda self: None):
        yield


@contextmanager
def sessions_never_expire() -> Iterator[None]:
    """Renews every session that is due to expire, so that sessions without a client never end."""
    expired = SessionTable.expired

    def never(self: SessionTable, now_ms: int, delay_ms: int) -> Any:
        for session in expired(self, now_ms, delay_ms):
            self.touch(session, now_ms)
        return []

    with plant(SessionTable, "expired", never):
        yield


@contextmanager
def watch_lost_at_reattach() -> Iterator[None]:
    """Makes setWatches succeed without setting any watch."""
    with plant(read_requests, "resume_watches", lambda *arguments: OK):
        yield


@contextmanager
def child_events_lost() -> Iterator[None]:
    """Drops the events of child watches when a child is created or deleted."""
    with plant(WatchTable, "_fire_parent", lambda *arguments: None):
        yield


@contextmanager
def deletion_events_lost() -> Iterator[None]:
    """Drops the events for deleted znodes."""
    with plant(WatchTable, "_fire_deleted", lambda *arguments: None):
        yield


@contextmanager
def persistent_watches_never_fire() -> Iterator[None]:
    """Accepts persistent watches but never fires them."""
    with plant(table, "_union", lambda one_shot, lasting: one_shot):
        yield


PLANTED: Final = {
    "answer before the sync": answer_before_the_sync,
    "apply before commit": apply_before_commit,
    "event after the answer": event_after_the_answer,
    "ephemeral left behind": ephemeral_left_behind,
    "unsynced page trusted": unsynced_page_trusted,
    "sessions never expire": sessions_never_expire,
    "watch lost at reattach": watch_lost_at_reattach,
    "child events lost": child_events_lost,
    "deletion events lost": deletion_events_lost,
    "persistent watches never fire": persistent_watches_never_fire,
}
