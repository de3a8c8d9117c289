"""The waits of a member that stops: for its successor, and for the commands in flight.

Invariants:
1. No wait outlasts the quorum. When all members stop at once, the last ones have nobody to wait for.
2. A leadership transfer takes one election timeout at most, and a stop tries it once in a term.
"""

import asyncio
from typing import Final, final

from etcdcore.logs.logger import get_logger
from etcdcore.member.driver.driver import Driver
from etcdcore.member.lifecycle import Lifecycle
from etcdcore.member.view import MemberView
from etcdcore.raft.messages import NO_MEMBER

_log = get_logger()

STOP_DRAIN_S: Final = 5.0
"""The commands in flight have so long to be applied; after that their outcome is unknown."""
POLL_S: Final = 0.01
"""A lost connection or a lost election applies nothing, so the waits also poll."""


@final
class Shutdown:
    """Used on the member's loop. The member sets `progressed` whenever it applies entries or its leader changes."""

    def __init__(self, member: MemberView, driver: Driver, lifecycle: Lifecycle, progressed: asyncio.Event) -> None:
        self._member: Final = member
        self._driver: Final = driver
        self._lifecycle: Final = lifecycle
        self._progressed: Final = progressed
        self._tried_term = 0

    async def hand_over(self) -> None:
        """Transfers the leadership, if this member has it. After a failure the others elect a leader themselves."""
        member = self._member
        if not self._driver.raft.is_leader:
            return
        self._tried_term = member.term
        successor = self._driver.hand_over()
        if successor == NO_MEMBER:
            return
        own = {"local-member-id": f"{member.member_id:x}"}
        _log.info("leadership transfer starting", **own, **{"transferee-member-id": f"{successor:x}"})
        deadline_s = self._election_deadline_s()
        while member.is_leader or not member.has_leader:
            if not member.is_connected(successor):
                successor = self._driver.hand_over()  # The successor has stopped too.
            if successor == NO_MEMBER or not await self._wait_progress(deadline_s):
                _log.warning("leadership transfer failed", **own)
                return
        _log.info("leadership transfer finished", **own, **{"new-leader-member-id": f"{member.leader_id:x}"})

    async def hand_over_once(self) -> None:
        """Like `hand_over`, unless that has failed in this term (I2).

        It first finishes an election that this member has begun, so that its voters are not left without a leader.
        """
        deadline_s = self._election_deadline_s()
        while self._driver.raft.is_candidate:
            if not await self._wait_progress(deadline_s):
                return
        if self._member.term != self._tried_term:
            await self.hand_over()

    async def drain(self) -> None:
        """Waits until the commands in flight are applied. The caller drops the rest as undecided."""
        driver = self._driver
        deadline_s = asyncio.get_running_loop().time() + STOP_DRAIN_S
        while not driver.submissions.is_idle and not driver.write_state.is_full:
            if not await self._wait_progress(deadline_s):
                return

    def _election_deadline_s(self) -> float:
        config = self._member.config
        return asyncio.get_running_loop().time() + config.tick_ms * config.election_ticks / 1000

    async def _wait_progress(self, deadline_s: float) -> bool:
        """Waits until something may have changed. Returns False at once if waiting is futile or the time is over."""
        if not self._lifecycle.is_running or self._member.is_stranded():  # I1
            return False
        if asyncio.get_running_loop().time() >= deadline_s:
            return False
        self._progressed.clear()
        timer = asyncio.get_running_loop().call_later(POLL_S, self._progressed.set)
        try:
            await self._progressed.wait()
        finally:
            timer.cancel()
        return True
