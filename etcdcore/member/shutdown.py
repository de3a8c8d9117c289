"""The steps of a graceful shutdown: transferring leadership, and waiting for pending commands to be applied.

Invariants:
1. Waiting ends when the quorum is lost. So if all members stop at once, the last ones do not wait for the others.
2. A leadership transfer takes one election timeout at most, and a shutdown tries it once per term.
"""

import asyncio
from typing import Final, final

from etcdcore.config.settings import MemberConfig
from etcdcore.logs.logger import get_logger
from etcdcore.member.driver.driver import Driver
from etcdcore.member.driver.quorum_contact import MajorityContact
from etcdcore.member.lifecycle import Lifecycle
from etcdcore.member.ports import PeersPort
from etcdcore.raft.messages import NO_MEMBER

_log = get_logger()

STOP_DRAIN_S: Final = 5.0
"""How long a stopping member waits for its pending commands. The remaining ones fail with an unknown outcome."""
POLL_S: Final = 0.01
"""The interval at which a stopping member checks for lost connections and elections, which it has to poll for."""


@final
class Shutdown:
    """Transfers leadership and waits for pending commands when a member stops.

    The member must set the event `progressed` whenever it applies entries or its leader changes.
    """

    def __init__(
        self,
        config: MemberConfig,
        driver: Driver,
        peers: PeersPort,
        contact: MajorityContact,
        lifecycle: Lifecycle,
        progressed: asyncio.Event,
    ) -> None:
        self._config: Final = config
        self._peers: Final = peers
        self._contact: Final = contact
        self._driver: Final = driver
        self._lifecycle: Final = lifecycle
        self._progressed: Final = progressed
        self._tried_term = 0

    async def hand_over(self) -> None:
        """Transfers leadership, if this member leads. If the transfer fails, the peers later hold an election."""
        raft = self._driver.raft
        if not self._driver.raft.is_leader:
            return
        self._tried_term = raft.term
        successor = self._driver.hand_over()
        if successor == NO_MEMBER:
            return
        own = {"local-member-id": f"{raft.member_id:x}"}
        _log.info("leadership transfer starting", **own, **{"transferee-member-id": f"{successor:x}"})
        deadline_s = self._election_deadline_s()
        while raft.is_leader or raft.leader_id == NO_MEMBER:
            if not self._peers.is_connected(successor):
                successor = self._driver.hand_over()  # The successor has stopped too.
            if successor == NO_MEMBER or not await self._wait_progress(deadline_s):
                _log.warning("leadership transfer failed", **own)
                return
        _log.info("leadership transfer finished", **own, **{"new-leader-member-id": f"{raft.leader_id:x}"})

    async def hand_over_once(self) -> None:
        """Transfers leadership if this member leads, unless a transfer was already tried in this term.

        If this member is a candidate, it first finishes the election, so that the members that voted for it are not
        left without a leader.
        """
        deadline_s = self._election_deadline_s()
        while self._driver.raft.is_candidate:
            if not await self._wait_progress(deadline_s):
                return
        if self._driver.raft.term != self._tried_term:
            await self.hand_over()

    async def drain(self) -> None:
        """Waits up to STOP_DRAIN_S for the pending commands to be applied. The caller fails those that remain."""
        driver = self._driver
        deadline_s = asyncio.get_running_loop().time() + STOP_DRAIN_S
        while not driver.submissions.is_idle and not driver.write_state.is_full:
            if not await self._wait_progress(deadline_s):
                return

    def is_stranded(self) -> bool:
        """Returns whether all committed entries are applied and no quorum is left. See `Member.is_stranded`."""
        if self._driver.state.applied_index < self._driver.raft.commit_index:
            return False
        return not self._contact.is_majority_connected() or self._contact.silent_ticks() > self._config.election_ticks

    def _election_deadline_s(self) -> float:
        config = self._config
        return asyncio.get_running_loop().time() + config.tick_ms * config.election_ticks / 1000

    async def _wait_progress(self, deadline_s: float) -> bool:
        """Waits until the member applies entries or its leader changes, but at most POLL_S, and returns True.

        Returns False without waiting if the deadline has passed, the member has stopped or the quorum is lost.
        """
        if not self._lifecycle.is_running or self.is_stranded():  # invariant 1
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
