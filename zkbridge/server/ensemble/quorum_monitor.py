"""For how long clients are served without a leader, or far behind it.

    in election timeouts                 newcomers are sent on    clients are cut
    no majority is heard                 within 1                 within 3          from the last message
    a majority is heard, nobody leads    after 1                  after 5           from when the leader is missed

A member that hears no majority also refuses writes and syncs within one. It cuts the clients that wait for them, since
nobody here knows whether they will take effect. Only beside a dead voter it waits the three: then a single busy peer
silences the majority, and the death of a leader must cost no client of the others its connection.

Clients are taken again when there is a leader, and all that it knew is applied here.

A member that hears its leader and can't follow cuts clients after five too: its disk is stuck or full, or it awaits a
snapshot. Heartbeats say what is committed, and a look in each election timeout remembers it: what was known so many
looks ago has to be applied here by now. Looks and not seconds, since to a process that was stopped a long pause is one.

So no read is older than nine election timeouts: the five, two until a member finds that its leader is gone, and two
more if that leader had lost its majority and had to find out first.

Who comes meanwhile has nothing to lose here, and is sent on to the other servers after one election timeout. Some
clients (go-zookeeper) would wait for the answer to their first request much longer than their session lasts.

A member that is cut off from the majority acknowledges no write in any case. Its reads grow old, and its clients'
sessions run out on the other side, which hears nothing of them. So a client is also cut when the writer has not heard
of it for its session's whole timeout: from then on the session may be over.

ZooKeeper's servers cut every client at every change of leader.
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
"""Election timeouts: room for a split vote and another election."""
NEWCOMERS_ELECTIONS: Final = 1
"""The same for connections without a session, and for writes if no majority is heard."""
CUT_OFF_ELECTIONS: Final = 3
"""Election timeouts without a majority. When the leader dies, one busy peer looks like a cut link: it gets so long."""
CONTACT_LOOKS: Final = 10
"""The contact with the majority is looked at so often in an election timeout."""
ASK_AGAIN_S: Final = 0.1
"""Until the new leader is asked once more how far it is."""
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
        """Runs out when they are sent on."""
        self._patience: asyncio.TimerHandle | None = None
        """Runs out when clients are cut. A leader is not enough to end it: this member has to catch up as well."""
        self._committed: Final[deque[int]] = deque(maxlen=PATIENCE_ELECTIONS)
        """What was known to be committed at the last looks, the oldest first."""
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
        """Waits one election timeout at a time, so that a pause of this process uses up only one."""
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
        """The leader says up to where this member has to come before all is as it was."""
        if self._has_leader and (self._patience is not None or self._is_away):
            self._backend.request_barrier(_Return(self))

    def reached(self) -> None:
        """This member has what the leader had when it was asked."""
        if not self._has_leader:
            return
        if self._committed and self._ensemble.log_positions()[0] < self._committed[-1]:
            self.ask()  # That was long ago.
            return
        self.end()
        if self._is_away:
            self._is_away = False
            self._outage.end()

    def end(self) -> None:
        """Nobody waits for a leader any more."""
        for timer in (self._newcomers, self._patience):
            if timer is not None:
                timer.cancel()
        self._newcomers = self._patience = None

    async def serve_contact(self) -> None:
        """Long-lived: sees that this member hears a majority. It acts two looks early, since timers run late."""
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
        """Long-lived: sees that this member follows. It costs nobody a message."""
        committed = self._committed
        while True:
            await asyncio.sleep(self._election_s)
            if not self._backend.has_other_members():
                committed.clear()  # What is not applied here was told to nobody.
                continue
            applied, known = self._ensemble.log_positions()
            if len(committed) == PATIENCE_ELECTIONS and applied < committed[0] and not self._is_away:
                self._give_up(BEHIND if self._has_leader else NO_LEADER)
                self.ask()
            committed.append(known)

    async def serve(self) -> None:
        """Cuts clients whose sessions may be over, twice a tick."""
        while True:
            await asyncio.sleep(self._pause_s)
            silence_ms = self._heard.silence_ms()
            for client in list(self._connections.clients):
                session = client.session
                if session is not None and not client.is_read_only and session.timeout_ms <= silence_ms:
                    client.abort()


@final
class _Return(BarrierToken):
    """On its way to the leader and back."""

    __slots__ = ("_reach",)

    def __init__(self, reach: QuorumMonitor) -> None:
        self._reach: Final = reach

    def barrier_reached(self, revision: int) -> None:
        self._reach.reached()

    def barrier_dropped(self, reason: str) -> None:
        asyncio.get_running_loop().call_later(ASK_AGAIN_S, self._reach.ask)
