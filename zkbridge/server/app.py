"""Runs one server from start to shutdown. Read this first.

Start: open the store (`open_mode`) -> open the monitoring ports -> load the tree and wait until writes are possible
(`startup`) -> open the client ports. A server of an ensemble opens its client ports before it loads the tree.

Shutdown (SIGTERM, SIGINT): stop accepting -> answer the writes in flight -> close the connections -> stop the store
(sync, checkpoint, unlock) -> exit 0.
"""

from __future__ import annotations

import asyncio
import gc
import signal
import sys
from typing import Final, final

import structlog
import uvloop

from zkbridge.backend.embedded.opening import StoreSettings, open_ensemble_store, open_standalone_store
from zkbridge.backend.interface import BackendError
from zkbridge.config.load import Config, ConfigError
from zkbridge.keyspace.records import KeyspaceError
from zkbridge.server import startup
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.ensemble.mode import EnsembleMode
from zkbridge.server.external.mode import ExternalMode
from zkbridge.server.flag_names import with_own_flags
from zkbridge.server.mode import Mode
from zkbridge.server.monitoring.pauses import record_pauses
from zkbridge.server.ports import ServerPorts
from zkbridge.server.standalone import StandaloneMode
from zkbridge.server.stopping import unless_stopped

_log = structlog.get_logger()

DRAIN_TIMEOUT_S: Final = 10.0
"""How long shutdown waits for the writes in flight. After that time, the waiting clients are disconnected."""

SWITCH_INTERVAL_S: Final = 0.0002
"""How long the event loop's thread may keep the GIL while another thread waits for the GIL.

The WAL thread needs the GIL after each fsync. Python's default of 5 ms makes each group commit of a loaded server
several times slower.
"""

GARBAGE_THRESHOLDS: Final = (50_000, 20, 1000)
"""Thresholds that make garbage collections rare. The znode tree has millions of objects and no garbage cycles."""


@final
class Bridge:
    """One ZooKeeper server with its client ports and monitoring ports.

    `mode` connects the server to the store that holds its data: a standalone store, a store that the ensemble
    replicates, or an external etcd.
    """

    def __init__(self, mode: Mode) -> None:
        self.mode: Final = mode
        self.ports: Final = ServerPorts(mode)
        self.listener: Final = self.ports.listener
        self.replica: Final = mode.state.replica
        self.watches: Final = mode.state.watches
        self.connections: Final = mode.state.connections
        self.committer: Final = mode.committer

    async def serve(self, stop: asyncio.Event) -> None:
        """Serves until `stop` is set, then shuts down."""
        mode, ports = self.mode, self.ports
        async with asyncio.TaskGroup() as group:
            store = group.create_task(mode.backend.serve(), name="store")
            tasks = [
                group.create_task(self.listener.serve(), name="silent connections"),
                group.create_task(mode.tracker.log.serve(), name="session log"),
            ]
            try:
                started_ms = monotonic_ms()
                await ports.open_monitoring()  # Probes need an answer while the server waits for the store.
                address = await ports.open_for_clients(group) if mode.listens_before_start else ""
                if not await self.start(stop):
                    return
                address = address or await ports.open_for_clients(group)
                self._log_started(address, started_ms)
                tasks += [group.create_task(serve(), name=name) for name, serve in mode.tasks().items()]
                tasks.append(group.create_task(record_pauses(mode.state.statistics.pauses_ms), name="pauses"))
                await stop.wait()
                await self._drain()
            finally:
                for task in tasks:
                    task.cancel()
                await ports.close()
                await mode.backend.stop()
            await store

    async def start(self, stop: asyncio.Event) -> bool:
        """Waits for the store and loads the tree, without opening any port.

        Returns True once clients can be served, or False if `stop` was set first.
        """
        return await startup.start(self.mode, stop)

    def _log_started(self, address: str, started_ms: int) -> None:
        _log.info(
            "server_started",
            client_addr=address,
            zxid=hex(self.replica.zxid),
            znodes=len(self.replica.znodes),
            sessions=len(self.replica.sessions),
            duration_ms=monotonic_ms() - started_ms,
        )

    async def _drain(self) -> None:
        _log.info("server_stopping", in_flight=self.committer.in_flight_count)
        self.ports.stop_accepting()
        await self.mode.drain(DRAIN_TIMEOUT_S)


async def open_mode(config: Config, group: asyncio.TaskGroup, stop: asyncio.Event) -> Mode | None:
    """Opens the configured store, and returns the matching `Mode`: standalone, ensemble or external etcd.

    Returns None if `stop` was set first. If the store is embedded and has a port for etcd clients, a task in `group`
    serves that port. Raises BackendError.
    """
    if config.external_etcd is not None:
        # Imported late, so that the other modes do not load the etcd client.
        from zkbridge.server.external.open import open_external

        return ExternalMode(config, open_external(config.external_etcd, config.prefix))
    settings = StoreSettings(
        config.data_dir,
        compaction_retention_s=config.compaction_retention_s,
        segment_bytes=config.wal_segment_bytes,
        etcd_addr=config.etcd_addr,
    )
    mode: Mode
    if config.ensemble is None:
        backend = open_standalone_store(settings)
        mode = StandaloneMode(config, backend)
    else:
        opened = await unless_stopped(open_ensemble_store(settings, config.ensemble, group), stop)
        if opened is None:
            return None
        backend = opened
        mode = EnsembleMode(config, config.ensemble, backend)
    if config.etcd_addr:
        group.create_task(backend.serve_etcd(stop, _log_etcd_port, config.max_response_bytes), name="etcd port")
    return mode


async def _serve(config: Config) -> None:
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for name in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(name, stop.set)
    async with asyncio.TaskGroup() as group:
        mode = await open_mode(config, group, stop)
        if mode is not None:
            await Bridge(mode).serve(stop)


def _log_etcd_port(addresses: list[str]) -> None:
    _log.info("etcd_port_opened", etcd_addr=addresses)


def _flatten(errors: BaseExceptionGroup[BaseException]) -> list[BaseException]:
    """Returns the exceptions in a group, with nested groups flattened."""
    found: list[BaseException] = []
    for error in errors.exceptions:
        found += _flatten(error) if isinstance(error, BaseExceptionGroup) else [error]
    return found


def run(config: Config) -> int:
    """Runs the server until SIGTERM or SIGINT. Returns the process's exit status."""
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    gc.set_threshold(*GARBAGE_THRESHOLDS)
    status = 0
    try:
        uvloop.run(_serve(config))
    except* (BackendError, ConfigError, KeyspaceError, OSError) as group:
        status = 1
        for error in _flatten(group):
            _log.error(
                "server_failed", reason=with_own_flags(str(error), has_server_lines=config.quorum_peer is not None)
            )
    if status == 0:
        _log.info("server_stopped")
    return status
