"""Keeps /zookeeper/config consistent with the Raft cluster's membership.

The Raft membership is authoritative. The znode can be out of date after an interrupted reconfig, or after a change
through etcd's API (`etcdctl member add`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, final

from zkbridge.backend.ensemble_interface import Ensemble
from zkbridge.commit.committer import Committer
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import IGNORE_OUTCOME, server_context
from zkbridge.plan.reconfig import encode_lines, plan_config, read_config
from zkbridge.protocol.server_lines import ServerLine
from zkbridge.server.clock import wall_ms
from zkbridge.server.ensemble.member_lines import line_of, lines_of
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.paths import CONFIG_PATH
from zkbridge.tree.replica import Replica

MISMATCH_CHECKS: Final = 3
"""How many checks must find /zookeeper/config out of date before the znode is rewritten.

The delay gives a reconfig in progress time to update the znode.
"""


@final
class MembershipRecord:
    """Keeps /zookeeper/config equal to the Raft membership. Only the leader writes the znode.

    `first_lines` are the `server.N` lines of the configuration file. `is_enabled` is ZooKeeper's `reconfigEnabled`. If
    it is True, a znode that still has the initial config version 0 is rewritten even if it lists the right members.
    """

    def __init__(
        self,
        *,
        ensemble: Ensemble,
        replica: Replica,
        overlay: Overlay,
        committer: Committer,
        keyspace: Keyspace,
        first_lines: Sequence[ServerLine],
        is_enabled: bool,
    ) -> None:
        self._ensemble: Final = ensemble
        self._replica: Final = replica
        self._overlay: Final = overlay
        self._committer: Final = committer
        self._keyspace: Final = keyspace
        self._is_enabled: Final = is_enabled
        self._mismatch_count = 0
        self._numbers: Final[dict[int, int]] = {}
        """Maps each Raft member id to the server id under which /zookeeper/config last listed that member."""
        self._last_lines: Final = {line.server_id: line for line in first_lines}
        """The most recent `server.N` line of each server id, kept so that a replacement member can reuse the line."""

    def is_current(self) -> bool:
        """Returns whether /zookeeper/config lists the current Raft members, with their roles and quorum ports."""
        shown = read_config(self._replica.znodes[CONFIG_PATH].data).lines
        return lines_of(self._ensemble.members(), shown) == shown

    def check(self) -> None:
        """On the leader, rewrites /zookeeper/config if it differs from the Raft membership. Call it periodically."""
        config = self._replica.znodes[CONFIG_PATH]
        shown = read_config(config.data)
        members = self._ensemble.members()
        self._last_lines.update({line.server_id: line for line in shown.lines})
        lines = lines_of(members, [*shown.lines, *self._last_lines.values()], self._numbers)
        self._numbers.update({one.member_id: line.server_id for one in members if (line := line_of(one, shown.lines))})
        if not self._committer.can_submit:
            return
        is_made = shown.lines != () and (shown.version != 0 or not self._is_enabled)
        if lines == shown.lines and is_made:
            self._mismatch_count = 0
            return
        if not shown.lines and (config.data or b"").startswith(encode_lines(lines) + b"version="):
            return  # A member's URL does not fit a server.N line, so writing the znode again would not help.
        self._mismatch_count += 1
        if self._mismatch_count >= MISMATCH_CHECKS or not is_made:
            self._mismatch_count = 0
            self._committer.submit(
                plan_config(lines, self._overlay, server_context(self._keyspace, wall_ms())), IGNORE_OUTCOME
            )
