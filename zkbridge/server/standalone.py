"""Assembles a standalone server, which embeds a store with a single member."""

from __future__ import annotations

from typing import Final, final

from zkbridge.backend.interface import FencedBackend
from zkbridge.config.load import Config
from zkbridge.server.embedded.feed import EmbeddedFeed, EmbeddedStoreListener
from zkbridge.server.embedded.leadership import RoleSwitch
from zkbridge.server.embedded.touches import EmbeddedTouchReporter
from zkbridge.server.embedded.write_path import EmbeddedWritePath
from zkbridge.server.mode import Mode, new_expirer
from zkbridge.server.sessions.close_policy import ClosePolicy
from zkbridge.server.state import ServerState
from zkbridge.server.writer.role import FencedRole
from zkbridge.server.writes.local import LocalWriteHandler
from zkbridge.server.writes.planners import WriteRequests, reconfig_error_without_ensemble
from zkbridge.sessions.owners import bridge_name


@final
class StandaloneMode(Mode):
    """A server without peers, which writes directly to its own embedded store."""

    role: FencedRole

    def __init__(self, config: Config, backend: FencedBackend) -> None:
        state = ServerState(config)
        path = EmbeddedWritePath(state, backend)
        overlay, committer = path.overlay, path.committer
        close_policy = ClosePolicy()
        expirer = new_expirer(state, backend, committer, overlay, close_policy)
        reconfig_error = reconfig_error_without_ensemble(is_enabled=config.reconfig_enabled)
        requests = WriteRequests(overlay, close_policy, reconfig_error=reconfig_error)
        touches = EmbeddedTouchReporter(backend, state.sessions)
        super().__init__(
            state,
            backend=backend,
            overlay=overlay,
            committer=committer,
            write_handler=LocalWriteHandler(requests, committer, state.sessions, expirer),
            session_opener=path.session_opener,
            session_ids=path.session_ids,
            touches=touches,
            expirer=expirer,
            parents=path.parents,
        )
        self._store: Final = backend
        self.role = FencedRole(backend, committer, path.permit, (touches, *self._writer_tasks), path.nonce)
        self.feed = EmbeddedFeed(state, committer, self.tracker, self.parents, self.role)
        self.store_listener: Final = EmbeddedStoreListener(
            feed=self.feed,
            keyspace=state.keyspace,
            committer=committer,
            role=self.role,
            expirer=expirer,
            dispatcher=self.dispatcher,
        )

    def subscribe(self) -> int:
        return self._store.subscribe(self.feed, self.store_listener, self.state.keyspace.prefix)

    def begin(self) -> None:
        self.state.owners.set_own_name(bridge_name(self._store.member_id))
        self._store.watch_leadership(RoleSwitch(self._store, self.role))
