"""Disconnects clients when this member has no quorum, no leader, or lags far behind the leader.

ZooKeeper disconnects every client at every change of leader. This server waits, counted in election timeouts:

| situation | refuses new connections | disconnects clients | counted from |
|---|---|---|---|
| no contact with a majority | within 1 | within 3 | the last message |
| a majority, but no leader | after 1 | after 5 | the loss of the leader |
| a leader, but this member lags | after 5 | after 5 | the heartbeat with the commit index |

New connections are refused early, since they lose nothing by trying another server. Some clients (go-zookeeper) would
wait for their first reply much longer than their session lasts.

Without a majority, the server also disconnects, within one timeout, the clients that wait for a write or a sync, whose
outcome it cannot know. If a voter is dead, it waits all three: one busy peer then interrupts the majority, and a
leader's death must not disconnect the clients of the other servers.

A member lags when its disk is stuck or full, or while it awaits a snapshot. The monitor samples the leader's commit
index once per election timeout, and the index of five samples ago must be applied by now. It counts samples, not
seconds, so that a long pause of this process counts only once.

No read is therefore older than nine election timeouts: those five, two until a member notices that its leader is gone,
and two more if that leader had lost its majority and had to notice that first.

Clients are accepted again when there is a leader and this member has applied everything that the leader had committed.

A member without a majority never acknowledges a write, but the leader on the other side of the partition expires its
clients' sessions. So a client is also disconnected when the writer has acknowledged no report of session activity for
the session's whole timeout.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Final, final

import structlog

from zkbridge.backend.interface import BarrierToken, Ensemble, FencedBackend, LeadershipListener
from zkbridge.server.availability import Availability
from zkbridge.server.connection.registry import OpenConnections
from zkbridge.server.outage import StoreOutage
from zkbridge.server.sessions.touches import TouchReporter

_log = structlog.get_logger()

PATIENCE_ELECTIONS: Final = 5
"""Election timeouts until clients are disconnected without a leader: enough for a split vote and a new election."""
NEWCOMERS_ELECTIONS: Final = 1
"""Election timeouts until new connections are refused, and writes too if there is no majority."""
CUT_OFF_ELECTIONS: Final = 3
"""Election timeouts until clients are disconnected without a majority.

After a leader's death, one busy peer looks like a partition, and this gives it time to answer.
"""
CONTACT_LOOKS: Final = 10
"""How often per election timeout the contact with the majority is checked."""
ASK_AGAIN_S: Final = 0.1
"""The pause before a dropped barrier is requested again."""
NO_LEADER: Final = "no leader is known: this member is cut off from the majority, or there is none"
CUT_OFF: Final = "no majority of the members answers: this member is cut off from them, or they do not run"
BEHIND: Final = "this member can't keep up with its leader: its disk is full or too slow, or the network is too slow"


@final
class QuorumMonitor(LeadershipListener):
    """Disconnects the clients when this member loses the quorum or lags, and accepts them again when it recovers."""

    def __init__(
        self,
        *,
        backend: FencedBackend,
        ensemble: Ensemble,
        heard: TouchReporter,
        connections: OpenConnections,
        availability: Availability,
        election_timeout_ms: int,
        tick_ms: int,
    ) -> None:
        self._backend: Final = backend
        self._ensemble: Final = ensemble
        self._outage: Final = StoreOutage(availability, connections)
        self._heard: Final = heard
        self._connections: Final = connections
        self._availability: Final = availability
        self._election_ms: Final = election_timeout_ms
        self._election_s: Final = election_timeout_ms / 1000
        self._pause_s: Final = tick_ms / 2000
        self._newcomers: asyncio.TimerHandle | None = None
        """The timer after which new connections are refused."""
        self._patience: asyncio.TimerHandle | None = None
        """The timer after which clients are disconnected. It stops only when this member has caught up with a leader.
        """
        self._committed: Final[deque[int]] = deque(maxlen=PATIENCE_ELECTIONS)
        """The commit index at each of the latest checks, oldest first."""
        self._has_leader = True
        self._is_away = False

    def leadership_changed(self, leader_id: int, is_writer: bool) -> None:
        has_leader = leader_id != 0
        if has_leader == self._has_leader:
            return
        self._has_leader = has_leader
        if self._newcomers is not None:
            self._newcomers.cancel()
        if has_leader:
            self._availability.change_for_newcomers("")
            self.ask()
        elif not self._is_away:
            delay_s = NEWCOMERS_ELECTIONS * self._election_s
            self._newcomers = asyncio.get_running_loop().call_later(delay_s, self._send_on, NO_LEADER)
            if self._patience is None:
                self._be_patient(PATIENCE_ELECTIONS)

    def _be_patient(self, elections: int) -> None:
        """Counts down one election timeout at a time, so that a pause of this process uses up only one."""
        if elections:
            self._patience = asyncio.get_running_loop().call_later(self._election_s, self._be_patient, elections - 1)
        else:
            self._give_up(BEHIND if self._has_leader else NO_LEADER)

    def _send_on(self, reason: str) -> None:
        self._availability.change_for_newcomers(reason)
        for client in list(self._connections.clients):
            if client.session is None and client.is_connecting:
                client.abort()

    def _give_up(self, reason: str) -> None:
        self.end()
        self._is_away = True
        self._outage.begin(reason)

    def ask(self) -> None:
        """Requests a barrier, to learn when this member has caught up with the leader after an interruption."""
        if self._has_leader and (self._patience is not None or self._is_away):
            self._backend.request_barrier(_Return(self))

    def reached(self) -> None:
        """Ends the countdown or the outage, since this member has reached the barrier of `request_catch_up`."""
        if not self._has_leader:
            return
        if self._committed and self._ensemble.log_positions()[0] < self._committed[-1]:
            self.ask()  # The barrier is too old: the member is behind again.
            return
        self.end()
        if self._is_away:
            self._is_away = False
            self._outage.end()

    def end(self) -> None:
        """Cancels the timers that run while there is no leader."""
        for timer in (self._newcomers, self._patience):
            if timer is not None:
                timer.cancel()
        self._newcomers = self._patience = None

    async def serve_contact(self) -> None:
        """Checks periodically that a majority is in contact. It acts two checks early, since timers run late."""
        look_ms = self._election_ms / CONTACT_LOOKS
        while True:
            await asyncio.sleep(look_ms / 1000)
            elections = (self._ensemble.cut_off_ms() + 2 * look_ms) / self._election_ms
            if elections < NEWCOMERS_ELECTIONS:
                if self._availability.newcomers_reason == CUT_OFF:
                    self._availability.change_for_newcomers("")
                continue
            if not self._availability.newcomers_reason:
                self._send_on(CUT_OFF)
            if self._is_away:
                continue
            if elections >= CUT_OFF_ELECTIONS:
                self._give_up(CUT_OFF)
                self.ask()
            elif not self._ensemble.relies_on_survivors():
                self._refuse_writes()

    def _refuse_writes(self) -> None:
        waiting = [client for client in self._connections.clients if client.pipeline.waits_for_store]
        if waiting:
            _log.warning("waiting_clients_cut", count=len(waiting), reason=CUT_OFF)
        for client in waiting:
            client.abort()

    async def serve_lag(self) -> None:
        """Checks once per election timeout that this member keeps up with the leader. It sends no messages."""
        committed = self._committed
        while True:
            await asyncio.sleep(self._election_s)
            if not self._backend.has_other_members():
                committed.clear()  # Without other members, no client has seen what is not applied here.
                continue
            applied, known = self._ensemble.log_positions()
            if len(committed) == PATIENCE_ELECTIONS and applied < committed[0] and not self._is_away:
                self._give_up(BEHIND if self._has_leader else NO_LEADER)
                self.ask()
            committed.append(known)

    async def serve(self) -> None:
        """Twice a tick, disconnects the clients whose sessions the leader may have expired."""
        while True:
            await asyncio.sleep(self._pause_s)
            silence_ms = self._heard.silence_ms()
            for client in list(self._connections.clients):
                session = client.session
                if session is not None and not client.is_read_only and session.timeout_ms <= silence_ms:
                    client.abort()


@final
class _Return(BarrierToken):
    """A barrier that notifies the monitor when this member has caught up with the leader."""

    __slots__ = ("_reach",)

    def __init__(self, reach: QuorumMonitor) -> None:
        self._reach: Final = reach

    def barrier_reached(self, revision: int) -> None:
        self._reach.reached()

    def barrier_dropped(self, reason: str) -> None:
        asyncio.get_running_loop().call_later(ASK_AGAIN_S, self._reach.ask)
