"""Loads the tree at startup, page by page, while the store keeps applying writes.

A compaction or a received snapshot can remove the revision that is being read. The load then restarts at a newer
revision.
"""

from __future__ import annotations

import asyncio
from typing import Final

import structlog

from zkbridge.backend.barriers import reach_barrier
from zkbridge.backend.interface import Backend, RevisionGone
from zkbridge.keyspace.changes import ReplicaLoader, load_changes
from zkbridge.keyspace.keys import Keyspace
from zkbridge.server.feed import RevisionFeed
from zkbridge.server.stopping import unless_stopped
from zkbridge.tree.replica import Replica

_log = structlog.get_logger()

LOAD_PAGE: Final = 10_000
RETRY_S: Final = 0.1
"""The pause before a failed linearizable read is retried."""


async def load_tree(
    backend: Backend, feed: RevisionFeed, replica: Replica, keyspace: Keyspace, revision: int, stop: asyncio.Event
) -> ReplicaLoader | None:
    """Loads the in-memory tree (`replica`) from the store as of `revision`. `feed` receives all later revisions.

    Returns None if `stop` was set first. Raises KeyspaceError or BackendError.
    """
    while True:
        try:
            pages = backend.load(keyspace.prefix, revision, LOAD_PAGE)
            return await load_changes(pages, replica, keyspace, revision, feed.key_revisions())
        except RevisionGone as error:
            _log.warning("tree_loaded_anew", reason=str(error))
        if not await unless_stopped(_catch_up(backend), stop):
            return None
        replica.clear()
        feed.restart_load()
        revision = backend.revision()


async def _catch_up(backend: Backend) -> bool:
    """Waits until the store is up to date, by retrying a linearizable read until it succeeds. Always returns True."""
    while True:
        if await reach_barrier(backend):
            return True
        await asyncio.sleep(RETRY_S)
