"""Who the members are, as /zookeeper/config has it. Where the writer is, the record is kept true.

The store's members are the truth. A record may differ from them when a change was cut short, or came by another door
(`etcdctl member add`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, final

from zkbridge.backend.interface import Ensemble
from zkbridge.commit.committer import Committer
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import NOBODY, server_context
from zkbridge.plan.reconfig import encode_lines, plan_config, read_config
from zkbridge.protocol.server_lines import ServerLine
from zkbridge.server.clock import wall_ms
from zkbridge.server.ensemble.member_lines import line_of, lines_of
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.paths import CONFIG_PATH
from zkbridge.tree.replica import Replica

LOOKS: Final = 3
"""So often a record must be seen to be wrong: a request that is on its way will mend it by itself."""


@final
class MembershipRecord:
    """`first_lines`: as the configuration file has them.

    `is_enabled`: `reconfigEnabled`. Without it a record is made only when the members are not those of the file.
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
        self._wrong_looks = 0
        self._numbers: Final[dict[int, int]] = {}
        """The number of the line in which each member was last shown, by member id."""
        self._last_lines: Final = {line.server_id: line for line in first_lines}
        """The last line of each number. A member that is replaced is missing for a while, and gets its line back."""

    def is_true(self) -> bool:
        """Whether the record shows the members as they are, with their roles and quorum ports."""
        shown = read_config(self._replica.znodes[CONFIG_PATH].data).lines
        return lines_of(self._ensemble.members(), shown) == shown

    def look(self) -> None:
        """To be called now and then. Where the writer is, writes the members down if the record differs from them."""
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
            self._wrong_looks = 0
            return
        if not shown.lines and (config.data or b"").startswith(encode_lines(lines) + b"version="):
            return  # A member has a URL that no line can hold; to write it again would not help.
        self._wrong_looks += 1
        if self._wrong_looks >= LOOKS or not is_made:
            self._wrong_looks = 0
            self._committer.submit(plan_config(lines, self._overlay, server_context(self._keyspace, wall_ms())), NOBODY)
