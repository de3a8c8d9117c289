"""Disconnects clients when this server has no quorum, has no leader, or lags far behind the leader.

ZooKeeper disconnects every client at every change of leader. This server waits first. The times in the table are in
election timeouts:

| situation | refuses new connections | disconnects clients | counted from |
|---|---|---|---|
| no contact with a majority | within 1 | within 3 | the last message |
| a majority, but no leader | after 1 | after 5 | the loss of the leader |
| a leader, but this server lags | after 5 | after 5 | the heartbeat with the commit index |

New connections are refused early, since a new client loses nothing by trying another server. Some clients
(go-zookeeper) would wait for their first reply much longer than their session lasts.

Without a majority, the server cannot learn the result of a write or a sync. So a client that waits for such a result is
disconnected sooner, within one election timeout. The exception is when a voter has disconnected but a majority is still
connected, as after a leader's crash. A single busy peer can then look like a lost majority for a moment, and a leader's
crash must not disconnect the other servers' clients.

A server lags if it has not yet applied what the leader had committed five election timeouts ago. That happens when its
disk is stuck or full, or while it awaits a snapshot.

A read is therefore stale by at most nine election timeouts: five for the lag, two until a follower notices that its
leader is gone, and two more if that leader had lost its majority and had to notice that first.

Clients are accepted again when there is a leader and this server has applied everything that the leader had committed.

During a partition, the leader on the majority side expires the sessions of the minority's clients. So a client is also
disconnected if, for a whole session timeout, the leader has not acknowledged this server's reports of active sessions.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Final, final

import structlog

from zkbridge.backend.ensemble_interface import Ensemble
from zkbridge.backend.interface import BarrierToken, FencedBackend, LeadershipListener
from zkbridge.server.availability import Availability
from zkbridge.server.connection.registry import OpenConnections
from zkbridge.server.outage import StoreOutage
from zkbridge.server.sessions.touches import TouchReporter

_log = structlog.get_logger()

NO_LEADER_ELECTIONS: Final = 5
"""How many election timeouts the server waits for a leader before it disconnects its clients.

The time is enough for a split vote and a new election.
"""
NEW_CONNECTIONS_ELECTIONS: Final = 1
"""The time, in election timeouts, from losing the leader or the majority until new connections are refused.

If the majority is lost, clients that are waiting for a write are also disconnected after this time.
"""
NO_MAJORITY_ELECTIONS: Final = 3
"""The time, in election timeouts, from losing contact with the majority until all clients are disconnected.

The delay keeps a peer that is merely busy from causing an outage, for example when one of three servers is already
down.
"""
CONTACT_CHECKS: Final = 10
"""How often per election timeout the contact with the majority is checked."""
BARRIER_RETRY_S: Final = 0.1
"""The pause before a failed linearizable read is retried."""
NO_LEADER: Final = "no leader is known: this member cannot reach a majority, or no leader is elected"
NO_MAJORITY: Final = "no majority of the members answers: they are down, or this member is partitioned from them"
BEHIND: Final = "this member can't keep up with its leader: its disk is full or too slow, or the network is too slow"


@final
class QuorumMonitor(LeadershipListener):
    """Disconnects clients when this server loses the quorum or lags, and accepts clients again after recovery."""

    def __init__(
        self,
        *,
        backend: FencedBackend,
        ensemble: Ensemble,
        touches: TouchReporter,
        connections: OpenConnections,
        availability: Availability,
        election_timeout_ms: int,
        tick_ms: int,
    ) -> None:
        self._backend: Final = backend
        self._ensemble: Final = ensemble
        self._outage: Final = StoreOutage(availability, connections)
        self._touches: Final = touches
        self._connections: Final = connections
        self._availability: Final = availability
        self._election_ms: Final = election_timeout_ms
        self._election_s: Final = election_timeout_ms / 1000
        self._pause_s: Final = tick_ms / 2000
        self._refusal_timer: asyncio.TimerHandle | None = None
        """The timer after which new connections are refused."""
        self._outage_timer: asyncio.TimerHandle | None = None
        """The timer after which clients are disconnected. It is cancelled once this server has caught up with a leader.
        """
        self._committed: Final[deque[int]] = deque(maxlen=NO_LEADER_ELECTIONS)
        """The leader's commit index, sampled once per election timeout to detect lag. The oldest sample is first."""
        self._has_leader = True
        self._is_in_outage = False

    def leadership_changed(self, leader_id: int, is_writer: bool) -> None:
        has_leader = leader_id != 0
        if has_leader == self._has_leader:
            return
        self._has_leader = has_leader
        if self._refusal_timer is not None:
            self._refusal_timer.cancel()
        if has_leader:
            self._availability.change_for_new_connections("")
            self.request_catch_up()
        elif not self._is_in_outage:
            delay_s = NEW_CONNECTIONS_ELECTIONS * self._election_s
            self._refusal_timer = asyncio.get_running_loop().call_later(
                delay_s, self._refuse_new_connections, NO_LEADER
            )
            if self._outage_timer is None:
                self._count_down(NO_LEADER_ELECTIONS)

    def _count_down(self, elections: int) -> None:
        """Disconnects the clients after `elections` election timeouts, unless the countdown is cancelled first.

        The countdown uses a chain of short timers instead of one long timer. So even a long pause of this process uses
        up only one election timeout of the countdown.
        """
        if elections:
            self._outage_timer = asyncio.get_running_loop().call_later(
                self._election_s, self._count_down, elections - 1
            )
        else:
            self._begin_outage(BEHIND if self._has_leader else NO_LEADER)

    def _refuse_new_connections(self, reason: str) -> None:
        self._availability.change_for_new_connections(reason)
        for client in list(self._connections.clients):
            if client.session is None and client.is_connecting:
                client.abort()

    def _begin_outage(self, reason: str) -> None:
        self.end()
        self._is_in_outage = True
        self._outage.begin(reason)

    def request_catch_up(self) -> None:
        """Starts a linearizable read, to learn when this server has caught up with the leader after an interruption."""
        if self._has_leader and (self._outage_timer is not None or self._is_in_outage):
            self._backend.request_barrier(_CatchUpBarrier(self))

    def caught_up(self) -> None:
        """Called when this server has caught up with the leader after an interruption.

        Cancels the countdown to disconnecting the clients. If they were already disconnected, accepts clients again.
        """
        if not self._has_leader:
            return
        if self._committed and self._ensemble.log_positions()[0] < self._committed[-1]:
            self.request_catch_up()  # The linearizable read is too old: this server is behind again.
            return
        self.end()
        if self._is_in_outage:
            self._is_in_outage = False
            self._outage.end()

    def end(self) -> None:
        """Cancels the timers that run while there is no leader."""
        for timer in (self._refusal_timer, self._outage_timer):
            if timer is not None:
                timer.cancel()
        self._refusal_timer = self._outage_timer = None

    async def serve_contact(self) -> None:
        """Checks periodically that this server is in contact with a majority, and refuses clients if it is not."""
        interval_ms = self._election_ms / CONTACT_CHECKS
        while True:
            await asyncio.sleep(interval_ms / 1000)
            # Timers can fire late. Adding two intervals makes the server act early enough to keep its time limits.
            elections = (self._ensemble.cut_off_ms() + 2 * interval_ms) / self._election_ms
            if elections < NEW_CONNECTIONS_ELECTIONS:
                if self._availability.new_connections_reason == NO_MAJORITY:
                    self._availability.change_for_new_connections("")
                continue
            if not self._availability.new_connections_reason:
                self._refuse_new_connections(NO_MAJORITY)
            if self._is_in_outage:
                continue
            if elections >= NO_MAJORITY_ELECTIONS:
                self._begin_outage(NO_MAJORITY)
                self.request_catch_up()
            elif not self._ensemble.relies_on_survivors():
                self._refuse_writes()

    def _refuse_writes(self) -> None:
        waiting = [client for client in self._connections.clients if client.pipeline.waits_for_store]
        if waiting:
            _log.warning("waiting_clients_cut", count=len(waiting), reason=NO_MAJORITY)
        for client in waiting:
            client.abort()

    async def serve_lag(self) -> None:
        """Disconnects the clients if this server lags far behind the leader. Checks once per election timeout.

        The check uses only local state and sends no messages.
        """
        # Lag is measured in checks, not in seconds, so that a long pause of this process counts as only one check.
        committed = self._committed
        while True:
            await asyncio.sleep(self._election_s)
            if not self._backend.has_other_members():
                committed.clear()  # Without other members, no client has seen what is not applied here.
                continue
            applied, known = self._ensemble.log_positions()
            if len(committed) == NO_LEADER_ELECTIONS and applied < committed[0] and not self._is_in_outage:
                self._begin_outage(BEHIND if self._has_leader else NO_LEADER)
                self.request_catch_up()
            committed.append(known)

    async def serve(self) -> None:
        """Twice a tick, disconnects the clients whose sessions the leader may have expired."""
        while True:
            await asyncio.sleep(self._pause_s)
            silence_ms = self._touches.silence_ms()
            for client in list(self._connections.clients):
                session = client.session
                if session is not None and not client.is_read_only and session.timeout_ms <= silence_ms:
                    client.abort()


@final
class _CatchUpBarrier(BarrierToken):
    """Notifies the monitor when a linearizable read completes, which shows that this server has caught up."""

    __slots__ = ("_monitor",)

    def __init__(self, monitor: QuorumMonitor) -> None:
        self._monitor: Final = monitor

    def barrier_reached(self, revision: int) -> None:
        self._monitor.caught_up()

    def barrier_dropped(self, reason: str) -> None:
        asyncio.get_running_loop().call_later(BARRIER_RETRY_S, self._monitor.request_catch_up)
