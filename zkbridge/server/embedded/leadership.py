"""Lets this server write to the store exactly while its Raft member is the leader."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, final

from zkbridge.backend.interface import FencedBackend, LeadershipListener
from zkbridge.server.writer.role import FencedRole


@final
class RoleSwitch(LeadershipListener):
    """Enables writes to the store when this server becomes the Raft leader, and disables them when it steps down.

    `observers` are other listeners, not ZooKeeper observers. They are notified of each change of leader before writes
    are enabled or disabled.
    """

    def __init__(self, backend: FencedBackend, role: FencedRole, observers: Sequence[LeadershipListener] = ()) -> None:
        self._backend: Final = backend
        self._role: Final = role
        self._observers: Final = observers

    def leadership_changed(self, leader_id: int, is_writer: bool) -> None:
        for observer in self._observers:
            observer.leadership_changed(leader_id, is_writer)
        if is_writer:
            self._role.may_begin()
            return
        self._role.must_end()
        if leader_id not in (0, self._backend.member_id):
            self._role.other_leads()
