"""Decides when a server may write to an external etcd: after it has loaded the tree and claimed a server id."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, final

from zkbridge.backend.external.interface import ExternalBackend
from zkbridge.commit.external import ExternalCommitter
from zkbridge.server.sessions.tracker import SessionTracker
from zkbridge.server.writer.role import WriterRole, WriterTask


@final
class ExternalRole(WriterRole):
    """Lets this server write whenever etcd is reachable. No leader is elected, since all servers write."""

    def __init__(
        self,
        backend: ExternalBackend,
        committer: ExternalCommitter,
        tasks: Sequence[WriterTask],
        tracker: SessionTracker,
    ) -> None:
        self._backend: Final = backend
        self._committer: Final = committer
        self._tasks: Final = list(tasks)
        self._tracker: Final = tracker

    def suspend(self) -> None:
        """Stops writing, because etcd is unreachable."""
        self._committer.close()
        for task in self._tasks:
            task.writer_ended()

    def resume(self) -> None:
        """Resumes writing after an outage of etcd. Restarts all session timeouts, since no client could reconnect."""
        self._begin()
        self._tracker.restart_timeouts()

    async def acquire(self) -> bool:
        self._tracker.set_server_id(await self._backend.claim_name())
        self._begin()
        return True

    def _begin(self) -> None:
        self._committer.open()
        for task in self._tasks:
            task.writer_began()
