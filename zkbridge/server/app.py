"""Wiring, start and end of one bridge. Read this first.

Start: open the store (lock, replay) -> load the replica -> take over the fence -> listen. One of an ensemble listens
first, as ZooKeeper's servers do: without a majority it sends clients away, or serves those who only read.
End (SIGTERM, SIGINT), in this order and nowhere else: stop accepting -> answer what is in flight -> close the
connections -> stop the store (sync, checkpoint, unlock) -> exit 0.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
import resource
import signal
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Final, final

import structlog
import uvloop

from zkbridge.backend.embedded.opening import open_embedded
from zkbridge.backend.interface import Backend, BackendError, Ensemble
from zkbridge.config.load import Config, ConfigError, TlsSettings
from zkbridge.keyspace.changes import ReplicaLoader
from zkbridge.keyspace.keys import Keyspace
from zkbridge.keyspace.records import KeyspaceError
from zkbridge.server.availability import Availability
from zkbridge.server.clock import monotonic_ms, wall_ms
from zkbridge.server.connection.pipeline import Intake
from zkbridge.server.connection.registry import OpenConnections
from zkbridge.server.drain import drain
from zkbridge.server.ensemble.leader import PlanRules
from zkbridge.server.ensemble.mode import quorum_rooms
from zkbridge.server.feed import RevisionFeed
from zkbridge.server.flag_names import with_own_flags
from zkbridge.server.frontend.dispatcher import Dispatcher
from zkbridge.server.frontend.listener import Listener
from zkbridge.server.frontend.read_requests import ReadRequests
from zkbridge.server.frontend.sasl import SaslHandler
from zkbridge.server.loading import load_tree
from zkbridge.server.mode import write_side_of
from zkbridge.server.monitoring.four_letter import LiveFourLetterHandler, LiveStatus
from zkbridge.server.monitoring.pauses import note_pauses
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.server.sessions.tracker import SessionTracker
from zkbridge.server.start_report import WaitReport, report_wait
from zkbridge.server.statistics import ServerStatistics
from zkbridge.server.stopping import unless_stopped, unless_stranded
from zkbridge.server.writer.format_mark import FormatMark
from zkbridge.server.writer.reaper import Reaper
from zkbridge.server.writes.planners import WriteRequests
from zkbridge.sessions.owners import SessionOwners
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.replica import Replica
from zkbridge.watches.table import WatchTable

if TYPE_CHECKING:
    from zkbridge.admin.http_port import HttpPort
    from zkbridge.server.frontend.tls_listener import TlsListener

_log = structlog.get_logger()

START_PATIENCE_S: Final = 2.0
DRAIN_TIMEOUT_S: Final = 10.0
"""How long the end waits for writes in flight; their clients see a closed connection after it."""

SPARE_DESCRIPTORS: Final = 64
"""Descriptors kept for files and the like when connections are limited by the process's limit."""

SWITCH_INTERVAL_S: Final = 0.0002
"""How long the loop may keep the interpreter from the log's thread when that comes back from its sync. Under Python's
default, 5 ms, a loaded server's groups took 12 ms in the median; so they take 1.4 ms."""

GARBAGE_THRESHOLDS: Final = (50_000, 20, 1000)
"""The tree is millions of objects without cycles: the default thresholds would have the collector walk it all day."""


@final
class Bridge:
    """Every room of one bridge, wired."""

    def __init__(self, config: Config, backend: Backend) -> None:
        self._config: Final = config
        self._backend: Final = backend
        self._keyspace: Final = Keyspace(config.prefix.encode())
        self.replica: Final = Replica()
        if config.quorum_peer is not None:
            membership = config.quorum_peer.membership
            self.replica.show_config(membership.config_text().encode(), membership.version, wall_ms())
        self.watches: Final = WatchTable()
        statistics = self.statistics = ServerStatistics(monotonic_ms())
        sessions = SessionTable(
            config.tick_time_ms, config.min_session_timeout_ms, config.max_session_timeout_ms, monotonic_ms()
        )
        owners = SessionOwners()
        self._availability: Final = Availability(config.offers_read_only)
        rules = PlanRules(config.extended_types, config.enforce_quota, config.acl_schemes, config.any_sasl_user)
        side = self._side = write_side_of(backend, self.replica, self._keyspace, sessions, owners, rules)
        overlay = side.overlay
        auth_rules = config.auth_rules()
        self.committer: Final = side.committer
        self.closer: Final = SessionExpirer(
            backend, self.committer, overlay, sessions, owners, self._keyspace, config.tick_time_ms
        )
        self.keeper: Final = SessionTracker(
            side.sessions,
            side.heard,
            self.committer,
            overlay,
            self.replica,
            sessions,
            self.closer,
            owners,
            self._availability,
            self._keyspace,
            config.tick_time_ms,
            config.server_id,
            config.extended_types,
            config.enforce_quota,
            config.acl_schemes,
        )
        self.connections: Final = OpenConnections(statistics)
        quorum = self._quorum = quorum_rooms(
            config, backend, self.replica, self.connections, self._availability, side, self._keyspace
        )
        dispatcher = self._dispatcher = Dispatcher(
            backend,
            self.replica,
            ReadRequests(self.replica, self.watches, statistics.reads),
            side.desk(WriteRequests(overlay, self.closer.large, config.reconfig_enabled, quorum is None), self.closer),
            self.keeper,
            auth_rules,
            SaslHandler(config.sasl, auth_rules),
            statistics,
            None if quorum is None else quorum.reconfiguration,
        )
        self._secure_door: Final = None if config.tls is None else _secure_door(config, config.tls, statistics)
        facts = self.facts = LiveStatus(
            config,
            self.replica,
            self.watches,
            sessions,
            self.connections,
            self.committer,
            statistics,
            self.closer,
            backend,
            dispatcher,
            self._availability,
            None if quorum is None else quorum.view,
            self._secure_door,
        )
        self.listener: Final = Listener(
            self.connections,
            dispatcher,
            self.keeper,
            self.watches,
            LiveFourLetterHandler(facts, config.whitelist),
            statistics,
            auth_rules,
            config.jute_maxbuffer,
            _connections_max(config.max_cnxns),
            config.max_client_cnxns,
            config.sessionless_timeout_ms,
            Intake(self.committer, config.global_outstanding_limit),
            config.client_keep_alive,
            self._secure_door,
        )
        self.reaper: Final = Reaper(
            self.committer,
            overlay,
            self.replica,
            self._keyspace,
            config.container_check_interval_ms,
            config.container_max_per_minute,
            config.container_max_never_used_ms,
        )
        self._format: Final = FormatMark(self.committer, self._keyspace)
        duties = (self._format, self.closer, self.reaper, dispatcher)
        self.role: Final = side.role(duties, self.keeper, config.server_id)
        self.feed: Final = RevisionFeed(
            self.replica,
            self.watches,
            self.committer,
            self.role,
            dispatcher,
            self.keeper,
            self.closer,
            self._keyspace,
            self.connections,
            statistics,
            self._availability,
            side.link,
            side.member_id,
        )
        self._watchers: Final = [] if quorum is None else quorum.watchers(backend, self.feed)
        self._is_loaded = False

    async def serve(self, stop: asyncio.Event) -> None:
        """Serves until `stop` is set, then ends in order."""
        async with asyncio.TaskGroup() as group:
            store = group.create_task(self._backend.serve(), name="store")
            ports: list[HttpPort] = []
            keepers = [
                group.create_task(self.listener.serve(), name="silent connections"),
                group.create_task(self.keeper.log.serve(), name="session log"),
            ]
            try:
                started_ms = monotonic_ms()
                ports = await self._open_monitoring()
                address = await self._listen(group) if self._quorum is not None else ""
                if not await self.start(stop):
                    return
                address = address or await self._listen(group)
                self._tell_started(address, started_ms)
                keepers += [
                    group.create_task(self.keeper.serve(), name="session keeper"),
                    group.create_task(self.closer.serve(), name="session closer"),
                    group.create_task(self.reaper.serve(), name="reaper"),
                    group.create_task(note_pauses(self.statistics.pauses_ms), name="pauses"),
                ]
                if self._quorum is not None:
                    keepers.append(group.create_task(self._quorum.serve(), name="quorum"))
                await stop.wait()
                if self._quorum is None:
                    await self._drain()
                elif not await unless_stranded(self._drain(), self._quorum.ensemble):
                    _log.warning("writes_left_undecided", count=self.committer.in_flight_count, reason="no quorum")
                    self.feed.ending()
            finally:
                for task in keepers:
                    task.cancel()
                self._close_clients()
                for port in ports:
                    await port.close()
                await self._backend.stop()
            await store

    async def start(self, stop: asyncio.Event) -> bool:
        """Loads the replica and becomes the writer, or learns who is: from then on clients are served. False if `stop`
        was set meanwhile."""
        if not await self._wait_writable(stop):
            return False
        if not self._is_loaded:
            began_ms = monotonic_ms()
            found = await load_tree(self._backend, self.feed, self.replica, self._keyspace, stop)
            if found is None:
                self.feed.ending()
                return False
            self._loaded(found, began_ms)
        self._side.begin(self._watchers)
        self.role.take_over()
        while not (is_known := await unless_stopped(self.role.wait_known(), stop)):
            if is_known is None or not await self._wait_writable(stop):
                return False
            self.role.take_over()
        self._side.heard.begin()
        was_read_only = self._availability.is_read_only
        self._availability.change("")
        if was_read_only:
            self.connections.cut()  # They may have more than reading now.
        gc.collect()
        gc.freeze()
        return True

    def _loaded(self, found: ReplicaLoader, began_ms: int) -> None:
        self._is_loaded = True
        if found.foreign_count:
            _log.warning("foreign_keys_left_alone", count=found.foreign_count, key=repr(found.foreign_key))
        self.statistics.load_ms.observe(monotonic_ms() - began_ms)
        self.keeper.restored()
        self.feed.loaded(found.fence_value)
        self._format.loaded(found.has_format)

    def _go_without_majority(self, ensemble: Ensemble, reason: str) -> None:
        """Those who asked for no more than reading are served the tree as it is here, if the configuration has it so.
        What this member lacks comes by the feed, as after a link that was cut."""
        self._availability.change(reason)
        if self._availability.is_read_only and not self._is_loaded:
            began_ms = monotonic_ms()
            revision = self._backend.subscribe(self.feed, self._keyspace.prefix)
            loader = ReplicaLoader(self.replica, self._keyspace)
            for page in ensemble.read_state(self._keyspace.prefix, revision):
                loader.add(page)
            loader.finish(revision)
            self._loaded(loader, began_ms)
            _log.warning("readers_served", zxid=hex(self.replica.zxid), znodes=len(self.replica.znodes), reason=reason)

    async def _wait_writable(self, stop: asyncio.Event) -> bool:
        """A store that takes no writes (its disk is full, say) is waited for; False when `stop` is set before."""
        told: WaitReport | None = None
        started_ms = monotonic_ms()
        while not stop.is_set():
            try:
                async with asyncio.timeout(START_PATIENCE_S):
                    await unless_stopped(self._backend.wait_writable(), stop)
                if not stop.is_set():
                    return True
            except asyncio.CancelledError:
                self.feed.ending()
                raise
            except TimeoutError:
                why_away = self._backend.why_away()
                found = report_wait(self._backend.is_out_of_room(), why_away, self._backend.is_catching_up())
                if found != told:
                    told = found
                    getattr(_log, found.level)(
                        found.event,
                        reason=found.reason,
                        cure=found.cure,
                        waited_ms=monotonic_ms() - started_ms,
                        free_bytes=_free_bytes(self._config.data_dir),
                    )
                if self._quorum is not None and why_away:
                    self._go_without_majority(self._quorum.ensemble, why_away)
        self.feed.ending()
        return False

    async def _listen(self, group: asyncio.TaskGroup) -> str:
        """Opens the ports for clients; returns where they are."""
        config, door, tls = self._config, self._secure_door, self._config.tls
        addresses = []
        if config.client_port is not None:
            wanted = config.client_host, config.client_port, config.client_backlog
            try:
                if door is not None and tls is not None and tls.is_mixed:
                    host, port = await door.open_mixed(group, self.listener, *wanted)
                else:
                    host, port = await self.listener.listen(*wanted)
            except OSError as error:
                cure = "--client-addr (in a zoo.cfg clientPort, clientPortAddress, server.N)"
                raise _unavailable(config.client_host, config.client_port, cure, error) from error
            self.connections.opened_at(port)
            addresses.append(f"{host}:{port}")
        if door is not None and tls is not None and tls.port is not None:
            try:
                addresses.append(f"{await door.open(group, self.listener, config.client_backlog)} with TLS")
            except OSError as error:
                cure = "--secure-client-addr (in a zoo.cfg secureClientPort, secureClientPortAddress)"
                raise _unavailable(tls.host, tls.port, cure, error) from error
        return ", ".join(addresses)

    def _tell_started(self, address: str, started_ms: int) -> None:
        _log.info(
            "server_started",
            client_addr=address,
            zxid=hex(self.replica.zxid),
            znodes=len(self.replica.znodes),
            sessions=len(self.replica.sessions),
            duration_ms=monotonic_ms() - started_ms,
        )

    async def _open_monitoring(self) -> list[HttpPort]:
        """The AdminServer and the metrics port, where they are asked for; first of all, since one that can't be had is
        the end, and since probes ask while the store is awaited."""
        admin, metrics = self._config.admin, self._config.metrics
        if admin is None and metrics is None:
            return []
        # Late: a bridge without them does not wait for the HTTP library.
        from zkbridge.admin.ports import open_ports

        return await open_ports(admin, metrics, self.facts, self._config.auth_rules())

    async def _drain(self) -> None:
        _log.info("server_stopping", in_flight=self.committer.in_flight_count)
        self._stop_accepting()
        await drain(self.connections, self._dispatcher, self.committer, self.feed, DRAIN_TIMEOUT_S)

    def _stop_accepting(self) -> None:
        self.listener.stop_accepting()
        if self._secure_door is not None:
            self._secure_door.close()

    def _close_clients(self) -> None:
        self._stop_accepting()
        self.connections.flush_dirty()
        self.connections.close()


def _secure_door(config: Config, tls: TlsSettings, statistics: ServerStatistics) -> TlsListener:
    """Late: a bridge without TLS does not wait for its libraries."""
    from zkbridge.server.frontend.tls_listener import TlsListener

    return TlsListener(tls, config.auth_rules(), statistics)


def _unavailable(host: str, port: int, cure: str, error: OSError) -> OSError:
    reason = error.strerror or error
    return OSError(f"clients can't be served at {host or '*'}:{port}: {reason}; give another address by {cure}")


def _free_bytes(directory: Path) -> int:
    """What an ordinary user may still write there; -1 if nobody knows."""
    try:
        disk = os.statvfs(directory)
    except OSError:
        return -1
    return disk.f_bavail * disk.f_frsize


def _connections_max(configured: int) -> int:
    """What the descriptor limit allows, raised as far as it goes; less if the configuration says so."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft < hard:
        with contextlib.suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
            soft = hard
    allowed = max(soft - SPARE_DESCRIPTORS, 1)
    return min(configured, allowed) if configured else allowed


async def _serve(config: Config) -> None:
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for name in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(name, stop.set)
    if config.external_etcd is not None:
        from zkbridge.server.external.open import open_external

        await Bridge(config, open_external(config.external_etcd, config.prefix)).serve(stop)
        return
    opening = open_embedded(
        config.data_dir,
        config.compaction_retention_s,
        config.wal_segment_bytes,
        config.etcd_addr,
        config.ensemble,
        lambda stand_in, is_over: Bridge(config, stand_in).serve(is_over),
    )
    # A new member may wait for long until the others know it.
    backend = await unless_stopped(opening, stop)
    if backend is None:
        return
    for fact in backend.opening_facts():
        getattr(_log, fact.level)(fact.event, **fact.fields)
    bridge = Bridge(config, backend)
    if not config.etcd_addr:
        await bridge.serve(stop)
        return
    async with asyncio.TaskGroup() as group:
        group.create_task(backend.serve_etcd(stop, _etcd_serving, config.max_response_bytes), name="etcd port")
        await bridge.serve(stop)


def _etcd_serving(addresses: list[str]) -> None:
    _log.info("etcd_port_opened", etcd_addr=addresses)


def _leaves(errors: BaseExceptionGroup[BaseException]) -> list[BaseException]:
    """What is inside, and inside of groups inside."""
    found: list[BaseException] = []
    for error in errors.exceptions:
        found += _leaves(error) if isinstance(error, BaseExceptionGroup) else [error]
    return found


def run(config: Config) -> int:
    """Serves until a signal. Returns the exit status."""
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    gc.set_threshold(*GARBAGE_THRESHOLDS)
    status = 0
    try:
        uvloop.run(_serve(config))
    except* (BackendError, ConfigError, KeyspaceError, OSError) as group:
        status = 1
        for error in _leaves(group):
            _log.error("server_failed", reason=with_own_flags(str(error), config.quorum_peer is not None))
    if status == 0:
        _log.info("server_stopped")
    return status
