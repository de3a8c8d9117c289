"""Supplies the running server's status to the four-letter words and the AdminServer."""

from __future__ import annotations

import os
import resource
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final, final

from etcdcore.prometheus import Family
from zkbridge.admin.status import AdminStatus
from zkbridge.opcodes import SHORT_NAMES
from zkbridge.protocol.four_letter import (
    TRACE_MASK,
    ConfigurationStatus,
    ConnectionStatus,
    ServerSummary,
    answer_four_letter_word,
)
from zkbridge.protocol.quorum import QuorumStatus
from zkbridge.server.clock import monotonic_ms, wall_ms
from zkbridge.server.connection.connection import Connection
from zkbridge.server.frontend.listener import FourLetterHandler, SecureClients
from zkbridge.server.mode import Mode
from zkbridge.server.monitoring.environment import environment_of_process
from zkbridge.server.monitoring.metrics import ServerMetrics, process_metrics
from zkbridge.tree.acl import Acl
from zkbridge.tree.paths import CONFIG_PATH

STANDALONE_SERVER_ID: Final = 0
"""The server id that `conf` shows without an ensemble. A standalone ZooKeeper also shows 0."""


@final
class LiveFourLetterHandler(FourLetterHandler):
    """Answers four-letter words with the running server's status."""

    # This class is separate from `LiveStatus` because mypyc allows only one compiled base class.
    def __init__(self, status: LiveStatus, whitelist: frozenset[str]) -> None:
        self._status: Final = status
        self._whitelist: Final = whitelist

    def answer(self, word: str, mask: bytes, is_secure: bool) -> bytes | Iterator[bytes]:
        return answer_four_letter_word(word, mask, self._status, self._whitelist, is_secure)

    def allows(self, word: str) -> bool:
        return word in self._whitelist


@final
class LiveStatus(AdminStatus):
    """Reads the server's current state for each monitoring request."""

    def __init__(self, mode: Mode, secure_clients: SecureClients | None) -> None:
        state = mode.state
        self._mode: Final = mode
        self._secure_clients: Final = secure_clients
        self._availability: Final = state.availability
        self._config: Final = state.config
        self._replica: Final = state.replica
        self._watches: Final = state.watches
        self._sessions: Final = state.sessions
        self._connections: Final = state.connections
        self._statistics: Final = state.statistics
        self._backend: Final = mode.backend
        self._trace_mask = TRACE_MASK
        self._metrics: Final = ServerMetrics(
            replica=state.replica,
            watches=state.watches,
            connections=state.connections,
            committer=mode.committer,
            statistics=state.statistics,
            expirer=mode.expirer,
            backend=mode.backend,
            dispatcher=mode.dispatcher,
        )

    def is_serving(self) -> bool:
        return self._availability.reason == "" or self.is_read_only()

    def is_read_only(self) -> bool:
        return self._availability.is_read_only

    def why_not_serving(self) -> str:
        return self._availability.reason

    def summary(self) -> ServerSummary:
        statistics = self._statistics
        sizes = statistics.response_sizes
        store = self._backend.statistics()
        return ServerSummary(
            zxid=self._replica.zxid,
            znode_count=len(self._replica.znodes),
            connection_count=len(self._connections.clients),
            outstanding_count=sum(len(client.pipeline) for client in self._connections.clients),
            received_count=statistics.received_count,
            sent_count=self._connections.sent_count,
            latency_min_ms=statistics.latency_min_ms,
            latency_average_ms=statistics.latency_average_ms,
            latency_max_ms=statistics.latency_max_ms,
            uptime_ms=monotonic_ms() - statistics.started_ms,
            watch_count=self._watches.watch_count(),
            ephemeral_count=self._replica.ephemeral_count,
            data_bytes=self._replica.data_bytes,
            session_count=self._sessions.session_count(),
            open_file_count=len(os.listdir("/proc/self/fd")) if Path("/proc/self/fd").exists() else -1,
            open_file_max=resource.getrlimit(resource.RLIMIT_NOFILE)[0],
            auth_failed_count=statistics.handshakes_failed_count,
            plain_remote_count=statistics.plain_remote_count,
            plain_local_count=statistics.plain_local_count,
            handshakes_waiting_count=0 if self._secure_clients is None else self._secure_clients.waiting_count,
            response_bytes_last=sizes.last,
            response_bytes_min=sizes.lowest,
            response_bytes_max=sizes.highest,
            slow_sync_count=0 if store is None else store.slow_sync_count,
            metrics=self._metrics.zookeeper_metrics(),
            quorum=self.quorum(),
            is_read_only=self.is_read_only(),
        )

    def own_metrics(self, with_process: bool) -> list[Family]:
        metrics = self._metrics.own_metrics()
        return metrics + process_metrics() if with_process else metrics

    def quorum(self) -> QuorumStatus | None:
        return self._mode.quorum_status()

    def last_snapshot(self) -> tuple[int, int]:
        store = self._backend.statistics()
        if store is None or store.checkpoint_revision < 0:
            return -1, -1
        return store.checkpoint_revision, wall_ms() // 1000 - int(store.checkpoint_age_s)

    def initial_configuration(self) -> str:
        return self._config.initial_text

    def root_acl(self) -> Acl:
        return self._replica.znodes["/"].acl

    def watches_by_session(self) -> Iterator[tuple[int, Iterator[str]]]:
        for watcher in self._watches.listed_watchers():
            if isinstance(watcher, Connection):
                yield watcher.session_id, _distinct(self._watches.data_path_lists(watcher))

    def watches_by_path(self) -> Iterator[tuple[str, list[int]]]:
        for path in _distinct(self._watches.all_data_path_lists()):
            session_ids = [
                each.session_id for each in self._watches.data_watchers(path) if isinstance(each, Connection)
            ]
            if session_ids:
                yield path, session_ids

    def configuration(self) -> ConfigurationStatus:
        config = self._config
        quorum = self.quorum()
        peer: tuple[tuple[str, int], ...] = ()
        if quorum is not None:
            _, quorum_port, election_port = quorum.own.addresses[0]
            limits = config.quorum_peer
            peer = (
                ("initLimit", 0 if limits is None else limits.init_limit),
                ("syncLimit", 0 if limits is None else limits.sync_limit),
                ("electionAlg", 3),
                ("electionPort", election_port),
                ("quorumPort", quorum_port),
                ("peerType", int(quorum.own.is_observer)),
            )
        return ConfigurationStatus(
            client_port=self._connections.port,
            data_dir=str(config.data_dir),
            data_dir_bytes=_bytes_below(config.data_dir),
            tick_time_ms=config.tick_time_ms,
            max_client_cnxns=config.max_client_cnxns,
            min_session_timeout_ms=config.min_session_timeout_ms,
            max_session_timeout_ms=config.max_session_timeout_ms,
            client_port_backlog=config.client_backlog,
            server_id=STANDALONE_SERVER_ID if quorum is None else quorum.own.server_id,
            secure_client_port=-1 if self._secure_clients is None else self._secure_clients.port,
            peer=peer,
            membership="" if quorum is None else (self._replica.znodes[CONFIG_PATH].data or b"").decode(),
        )

    def connections(self) -> Sequence[ConnectionStatus]:
        offset_ms = wall_ms() - monotonic_ms()
        silence_ms = self._config.sessionless_timeout_ms
        return [_connection_status(client, offset_ms, silence_ms) for client in self._connections.clients]

    def environment(self) -> Sequence[tuple[str, str]]:
        return environment_of_process()

    def session_deadlines(self) -> Sequence[tuple[int, Sequence[int]]]:
        offset_ms = wall_ms() - monotonic_ms()
        return [
            (deadline_ms + offset_ms, [session.session_id for session in sessions])
            for deadline_ms, sessions in self._sessions.deadlines()
        ]

    def ephemeral_owners(self) -> Sequence[int]:
        return list(self._replica.ephemerals)

    def ephemerals_of(self, session_id: int) -> Sequence[str]:
        paths = self._replica.ephemerals.get(session_id)
        return [] if paths is None else paths.ordered()

    def data_watch_summary(self) -> tuple[int, int, int]:
        return self._watches.data_summary()

    def reset_connections(self) -> None:
        for client in self._connections.clients:
            self._statistics.sent_count += client.counts.sent_count  # `crst` does not reset the server's total.
            client.counts.reset()

    def reset_server(self) -> None:
        self._statistics.reset(sum(client.counts.sent_count for client in self._connections.clients))
        self._metrics.reset()

    def trace_mask(self) -> int:
        return self._trace_mask

    def set_trace_mask(self, mask: int) -> None:
        self._trace_mask = mask


def _distinct(lists: list[list[str]]) -> Iterator[str]:
    """Yields the paths of all lists, each path once. The first list must have no duplicates."""
    first, *others = lists
    yield from first
    # Usually only the first list has paths, and then no set is built.
    if any(others):
        seen = set(first)
        for paths in others:
            for path in paths:
                if path not in seen:
                    seen.add(path)
                    yield path


def _connection_status(client: Connection, offset_ms: int, silence_ms: int) -> ConnectionStatus:
    answered = client.counts.sent_count
    session = client.session
    return ConnectionStatus(
        address=client.peer,
        outstanding_count=len(client.pipeline),
        received_count=client.counts.received_count,
        sent_count=client.counts.sent_count,
        session_id=client.session_id,
        timeout_ms=session.timeout_ms if session is not None else 0,
        expires_ms=session.deadline_ms + offset_ms if session is not None else client.connected_ms + silence_ms,
        last_operation=SHORT_NAMES.get(client.counts.last_opcode, "NA"),
        established_ms=client.connected_ms,
        last_xid=client.counts.last_xid,
        last_zxid=client.counts.last_zxid,
        last_response_ms=client.counts.last_response_ms,
        last_latency_ms=client.counts.last_latency_ms,
        latency_average_ms=client.counts.latency_total_ms // answered if answered else 0,
        latency_max_ms=client.counts.latency_max_ms,
        is_reading=client.is_reading,
        is_secure=client.is_secure,
    )


def _bytes_below(directory: Path) -> int:
    total = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            try:
                total += os.stat(os.path.join(folder, name)).st_size
            except FileNotFoundError:
                continue  # A WAL segment was deleted meanwhile.
    return total
