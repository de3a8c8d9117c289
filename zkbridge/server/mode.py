"""The base class of the three ways to run a server (the modes). Only `app.open_mode` tests which mode is configured.

| mode | store | which server writes | how a session with very many ephemerals is closed |
|---|---|---|---|
| `standalone` | embedded, one member | the only server | in one transaction |
| `ensemble` | embedded, replicated | the leader; followers forward | by revoking its etcd lease |
| `external` | an etcd cluster | every server | in several transactions |

In all modes, a session with fewer ephemerals is closed in one transaction. Writes to an embedded store go through
`OrderedCommitter`, and writes to an external etcd through `ExternalCommitter`.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine
from typing import ClassVar, Final

import structlog

from zkbridge.backend.interface import Backend
from zkbridge.commit.committer import Committer
from zkbridge.keyspace.changes import ReplicaLoader
from zkbridge.protocol.quorum import QuorumStatus
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.drain import drain
from zkbridge.server.feed import RevisionFeed
from zkbridge.server.frontend.dispatcher import Dispatcher
from zkbridge.server.frontend.read_requests import ReadRequests
from zkbridge.server.frontend.sasl import SaslHandler
from zkbridge.server.sessions.close_policy import ClosePolicy
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.server.sessions.opener import SessionOpener
from zkbridge.server.sessions.parent_repair import ParentRepair
from zkbridge.server.sessions.touches import TouchReporter
from zkbridge.server.sessions.tracker import SessionTracker
from zkbridge.server.state import ServerState
from zkbridge.server.writer.format_mark import FormatMark
from zkbridge.server.writer.reaper import Reaper
from zkbridge.server.writer.role import WriterRole, WriterTask
from zkbridge.server.writes.callbacks import Reconfigurer
from zkbridge.server.writes.local import WriteHandler
from zkbridge.sessions.ids import SessionIds
from zkbridge.tree.overlay import Overlay

_log = structlog.get_logger()

Tasks = dict[str, Callable[[], Coroutine[None, None, None]]]
"""Maps the name of each long-lived task to its coroutine function."""


def new_expirer(
    state: ServerState, backend: Backend, committer: Committer, overlay: Overlay, policy: ClosePolicy
) -> SessionExpirer:
    """Creates the object that expires sessions. Each subclass of `Mode` passes the result to the base constructor."""
    return SessionExpirer(
        backend=backend,
        committer=committer,
        overlay=overlay,
        table=state.sessions,
        owners=state.owners,
        keyspace=state.keyspace,
        policy=policy,
    )


class Mode(ABC):
    """The base class that connects a server to its kind of store: standalone, ensemble or external etcd.

    A subclass builds the objects that write to its store, and passes them to this constructor. The constructor builds
    the objects that all servers need. Afterwards the subclass sets two attributes:

    - `role` starts and stops this server's writing, for example when the Raft leader changes.
    - `feed` applies the store's revisions to the in-memory tree.
    """

    listens_before_start: ClassVar[bool] = False
    """Whether the client port opens before the tree is loaded."""

    role: WriterRole
    feed: RevisionFeed

    def __init__(
        self,
        state: ServerState,
        *,
        backend: Backend,
        overlay: Overlay,
        committer: Committer,
        write_handler: WriteHandler,
        session_opener: SessionOpener,
        session_ids: SessionIds,
        touches: TouchReporter,
        expirer: SessionExpirer,
        parents: ParentRepair,
        reconfigurer: Reconfigurer | None = None,
    ) -> None:
        config = state.config
        self.state: Final = state
        self.backend: Final = backend
        self.committer: Final = committer
        self.touches: Final = touches
        self.expirer: Final = expirer
        self.parents: Final = parents
        self.tracker: Final = SessionTracker(
            opener=session_opener,
            touches=touches,
            committer=committer,
            overlay=overlay,
            replica=state.replica,
            table=state.sessions,
            expirer=expirer,
            owners=state.owners,
            availability=state.availability,
            keyspace=state.keyspace,
            tick_ms=config.tick_time_ms,
            session_ids=session_ids,
            rules=state.plan_rules,
        )
        self.dispatcher: Final = Dispatcher(
            backend=backend,
            replica=state.replica,
            reads=ReadRequests(state.replica, state.watches, state.statistics.reads),
            write_handler=write_handler,
            tracker=self.tracker,
            auth_rules=state.auth_rules,
            sasl=SaslHandler(config.sasl, state.auth_rules),
            statistics=state.statistics,
            reconfigurer=reconfigurer,
        )
        self.reaper: Final = Reaper(
            committer=committer,
            overlay=overlay,
            replica=state.replica,
            keyspace=state.keyspace,
            interval_ms=config.container_check_interval_ms,
            per_minute_max=config.container_max_per_minute,
            never_used_ms_max=config.container_max_never_used_ms,
        )
        self._format: Final = FormatMark(committer, state.keyspace)
        self._writer_tasks: Final[tuple[WriterTask, ...]] = (self._format, expirer, self.reaper, self.dispatcher)
        self.is_loaded = False

    # Startup, in the order of `startup.start`

    def store_unreachable(self, reason: str) -> None:  # noqa: B027  # by default the server only waits
        """Called repeatedly while startup waits for a store that cannot be reached."""

    @abstractmethod
    def subscribe(self) -> int:
        """Subscribes to the store's future revisions. Returns the revision at which the tree has to be loaded."""

    def tree_loaded(self, loader: ReplicaLoader, began_ms: int) -> None:
        """Restores the sessions, and applies the revisions that arrived during the load."""
        self.is_loaded = True
        if loader.foreign_count:
            _log.warning("foreign_keys_left_alone", count=loader.foreign_count, key=repr(loader.foreign_key))
        self.state.statistics.load_ms.observe(monotonic_ms() - began_ms)
        self.tracker.restored()
        self.feed.loaded(loader.fence_value)
        self._format.loaded(has_format=loader.has_format)

    @abstractmethod
    def begin(self) -> None:
        """Called once at startup, after the tree is loaded and before this server submits or forwards any write."""

    # Serving

    def tasks(self) -> Tasks:
        """Returns the tasks that run from the end of startup until shutdown."""
        return {"session tracker": self.tracker.serve, "session expiry": self.serve_expiry, "reaper": self.reaper.serve}

    async def serve_expiry(self) -> None:
        """Every half `tickTime`, expires sessions and updates stale pzxids in the store.

        A znode's stored pzxid becomes stale when etcd deletes an ephemeral child by revoking a lease. In an ensemble,
        only the leader does this work.
        """
        pause_s = self.state.config.tick_time_ms / 2000
        while True:
            await asyncio.sleep(pause_s)
            if self.expirer.is_writer:
                self.expirer.expire(monotonic_ms())
                self.parents.repair()

    def quorum_status(self) -> QuorumStatus | None:
        """Returns the ensemble's status for monitoring, or None if monitoring shows this server as standalone."""
        return None

    async def drain(self, timeout_s: float) -> None:
        """At shutdown, answers the writes in flight. The client ports are already closed."""
        await drain(self.state.connections, self.dispatcher, self.committer, self.feed, timeout_s)
