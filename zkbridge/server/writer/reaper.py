"""Deletes empty containers and expired TTL znodes.

Source: ZooKeeper ContainerManager; docs/zookeeper-protocol.md#containers.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Final, final

import structlog

from etcdcore.slicing import current_slicer
from zkbridge.commit.committer import Committer
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.delete import plan_delete_container
from zkbridge.plan.plan import PendingWrite, Plan, server_context
from zkbridge.server.clock import wall_ms
from zkbridge.server.writer.role import WriterTask
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.replica import Replica
from zkbridge.tree.znode import CONTAINER_OWNER, is_session_owner, ttl_of

_log = structlog.get_logger()

SCAN_STEP: Final = 2000
"""The number of containers and TTL znodes that a scan checks before it may yield to the event loop."""


@final
class Reaper(WriterTask):
    """Periodically deletes empty containers and expired TTL znodes, at most `per_minute_max` a minute."""

    def __init__(
        self,
        *,
        committer: Committer,
        overlay: Overlay,
        replica: Replica,
        keyspace: Keyspace,
        interval_ms: int,
        per_minute_max: int,
        never_used_ms_max: int,
    ) -> None:
        self._committer: Final = committer
        self._overlay: Final = overlay
        self._replica: Final = replica
        self._keyspace: Final = keyspace
        self._interval_ms: Final = interval_ms
        self._pause_s: Final = 60 / max(per_minute_max, 1)
        self._never_used_ms_max: Final = never_used_ms_max
        self._is_writer = False

    def writer_began(self) -> None:
        self._is_writer = True

    def writer_ended(self) -> None:
        self._is_writer = False

    async def serve(self) -> None:
        """Periodically deletes empty containers and expired TTL znodes, with a pause after each deletion.

        In an ensemble, only the leader deletes them.
        """
        while True:
            await asyncio.sleep(self._interval_ms / 1000)
            for path in await self.candidates() if self._is_writer else ():
                self.reap(path)
                await asyncio.sleep(self._pause_s)

    async def candidates(self) -> list[str]:
        """Returns the childless containers and TTL znodes that are due for deletion."""
        paths = [*self._replica.containers, *self._replica.ttl_znodes]
        due: list[str] = []
        for start in range(0, len(paths), SCAN_STEP):
            due += await current_slicer().run(partial(self._due_among, paths[start : start + SCAN_STEP]))
        return due

    def _due_among(self, paths: list[str]) -> list[str]:
        now_ms = wall_ms()
        return [path for path in paths if self._is_due(path, now_ms)]

    def _is_due(self, path: str, now_ms: int) -> bool:
        znode = self._replica.znodes.get(path)
        if znode is None or znode.children or znode.owner == 0 or is_session_owner(znode.owner):
            return False
        age_ms = now_ms - znode.mtime
        if znode.owner == CONTAINER_OWNER:
            return znode.created_count > 0 or 0 < self._never_used_ms_max < age_ms
        return age_ms > ttl_of(znode.owner)

    def reap(self, path: str) -> None:
        """Deletes a container or TTL znode, after checking again that it is empty and due for deletion.

        A client may have used or recreated the znode since the scan.
        """
        if not (self._is_writer and self._committer.can_submit and self._is_due(path, wall_ms())):
            return  # The next scan finds it again.
        plan = plan_delete_container(path, self._overlay, server_context(self._keyspace, wall_ms()))
        if isinstance(plan, Plan):
            self._committer.submit(plan, _Deletion(self, path))
        else:
            self._committer.discard_planning()


@final
class _Deletion(PendingWrite):
    """A callback for the deletion of a container or TTL znode. After a write conflict, it retries the deletion."""

    __slots__ = ("_path", "_reaper")

    def __init__(self, reaper: Reaper, path: str) -> None:
        self._reaper: Final = reaper
        self._path: Final = path

    def applied(self, plan: Plan) -> None:
        _log.info("znode_reaped", path=self._path)

    def refused(self, plan: Plan) -> None:
        pass

    def plan_again(self) -> None:
        # The deletion is not left to the next scan, where it could conflict with a newer write.
        self._reaper.reap(self._path)

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        pass
