"""Starts and stops one etcd server: a member, its gRPC services and its ports.

Startup: open the member (lock the data directory, replay the WAL), open the peer port, wait for a leader, open the
client ports, report readiness.

Shutdown: transfer the leadership, cancel watches and other long-lived calls, close the client ports and let the calls
in progress finish, stop the member (apply, sync, unlock), close the peer port.
"""

import asyncio
import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final, final

from etcdcore.api.calls.write_call import time_out_all
from etcdcore.api.services import Services, build_services
from etcdcore.api.settings import ApiSettings
from etcdcore.bootstrap.static import LOG_PATH, has_log, own_settings
from etcdcore.config.errors import ConfigError
from etcdcore.config.settings import DISK_TIMEOUT_S, ServerConfig
from etcdcore.config.urls import Url
from etcdcore.errors import EngineError
from etcdcore.logs.logger import get_logger
from etcdcore.member.member import Member
from etcdcore.member.shutdown import POLL_S
from etcdcore.rpc.listening import StartError
from etcdcore.server.client_ports import ClientPorts
from etcdcore.server.corruption import CorruptionCheck
from etcdcore.server.peer_port import PeerPort, publish
from etcdcore.storage.errors import StorageError
from etcdcore.storage.file_ops import UnsyncedFileOps
from etcdcore.web.handler import WebHandler
from etcdcore.web.status import MemberStatus

_log = get_logger()

STOP_GRACE_S: Final = 7.0
"""How long the server waits at shutdown for calls in progress. The value is etcd's default request timeout."""


@final
class EtcdServer:
    """Serves etcd's client API for one Raft member. Opening, running and stopping the member is left to the caller."""

    def __init__(self, config: ServerConfig, member: Member, peers: PeerPort | None = None) -> None:
        """Builds the gRPC services for `member`. `peers` is needed only to report metrics of the peer connections."""
        self.config: Final = config
        self.member: Final = member
        self._peers: Final = peers
        self.services: Final[Services] = build_services(member, api_settings(config))
        self._ports: Final = ClientPorts(config)
        self._serving: asyncio.Task[None] | None = None

    @property
    def client_urls(self) -> tuple[Url, ...]:
        """The URLs that serve clients; empty until `start`."""
        return self._ports.client_urls

    async def start(self, group: asyncio.TaskGroup) -> None:
        """Starts the services and opens the client ports. Call `stop` even if this raises StartError."""
        table, member = self.services.table, self.member
        self._serving = group.create_task(self.services.serve(), name="services")
        await self.services.tasks.wait_started()
        peers = None if self._peers is None else self._peers.transport
        pages = WebHandler(self.config, table, MemberStatus(member), group, member, peers)
        try:
            await self._ports.start(group, table, pages)
        except ConfigError as error:
            raise StartError(str(error)) from error

    async def stop(self) -> None:
        """Cancels watches and other long-lived calls, and lets the other calls finish. The member keeps running."""
        if self._serving is not None:
            self._serving.cancel()
        async with asyncio.TaskGroup() as group:
            timing_out = group.create_task(self._time_out_stranded_calls(), name="stranded calls")
            await self._ports.stop(STOP_GRACE_S)
            timing_out.cancel()

    async def _time_out_stranded_calls(self) -> None:
        """Runs during shutdown. Whenever this member has no quorum, fails the pending calls with a timeout error.

        Without this, stopping all members at once would be slow, because each would wait for calls that cannot finish.
        """
        member = self.member
        while True:
            if member.is_stranded():
                time_out_all(member.overdue(0))
                member.time_out_reads()
            await asyncio.sleep(POLL_S)

    async def serve(self, stop: asyncio.Event, serving: Callable[[list[str]], None]) -> None:
        """Starts the server, passes its client URLs to `serving`, and runs until `stop` is set. Raises StartError."""
        try:
            async with asyncio.TaskGroup() as group:
                try:
                    await self.start(group)
                    serving([str(url) for url in self.client_urls])
                    await stop.wait()
                finally:
                    await self.stop()
        except* StartError as errors:
            raise errors.exceptions[0] from None


def api_settings(config: ServerConfig) -> ApiSettings:
    """Derives the settings of the gRPC services from the server's configuration."""
    election_s = config.election_timeout_ms / 1000
    return ApiSettings(
        request_bytes_max=config.max_request_bytes,
        response_bytes_max=config.max_response_bytes,
        transaction_operations_max=config.max_txn_ops,
        progress_interval_s=config.progress_interval_s,
        lease_ttl_min_s=max(math.ceil(1.5 * election_s), 1),
        request_timeout_s=DISK_TIMEOUT_S + 2 * election_s,
        stop_on_defrag="StopGRPCServiceOnDefrag" in config.feature_gates,
        client_cert_auth=config.client_tls.client_cert_auth,
    )


@final
class ServerRunner:
    """Runs a member, its peer port and its `EtcdServer` from startup to shutdown."""

    def __init__(
        self, config: ServerConfig, startup_fields: Mapping[str, object] | None = None, defrag_threshold_bytes: int = 0
    ) -> None:
        """Stores the settings. Nothing starts until `serve` is called.

        `startup_fields` is logged with the event "starting an etcd server". `defrag_threshold_bytes` is only logged,
        because etcdcore, unlike etcd, never defragments at startup.
        """
        self.config: Final = config
        self._startup_fields: Final = startup_fields
        self._defrag_threshold_bytes: Final = defrag_threshold_bytes
        self.ready: Final = asyncio.Event()
        self.server: EtcdServer | None = None
        """The running server, or None until the server is ready for clients."""
        self._stop: Final = asyncio.Event()

    def stop(self) -> None:
        """Requests the shutdown. Idempotent."""
        self._stop.set()

    async def serve(self) -> None:
        """Runs the server until `stop` is called. Raises StartError, or the member's error if it fails."""
        if self._startup_fields is not None:
            _log.info("starting an etcd server", **self._startup_fields)
        config = self.config
        if config.discovery.endpoints:
            cluster = await self._discover()
            if cluster is None:
                return
            config = replace(config, initial_cluster=cluster)
        peers = PeerPort(config, self._note_removal)
        member = await _open_member(config, peers)
        self._skip_defragmentation(member)
        async with asyncio.TaskGroup() as group:
            try:
                await peers.start(group, member)
                group.create_task(member.serve(), name="member")
                check = CorruptionCheck(config, member)
                if await self._until_ready(group, member, check):
                    checking = group.create_task(check.serve(), name="corruption checks")
                    try:
                        await self._serve_clients(group, EtcdServer(self.config, member, peers))
                    finally:
                        checking.cancel()
            finally:
                await member.stop()
                await peers.stop()

    def _note_removal(self) -> None:
        """Stops the server when a peer reports that this member was removed from the cluster."""
        if not self._stop.is_set():
            _log.warning("server error", error="a peer reports that this member has been permanently removed")
            _log.warning("delete this member's data directory before adding it to a cluster again")
            self.stop()

    async def _discover(self) -> str | None:
        """Runs discovery. Returns the initial cluster, or None if `stop` was called first. Raises StartError."""
        wal_path = self.config.data_path / LOG_PATH
        if has_log(self.config):
            text = "discovery skipped: this member already has a log, which names its cluster"
            _log.warning(text, **{"wal-dir": str(wal_path)})
            return ""
        # Discovery is rare, and it needs grpcio, which is slow to import.
        from etcdcore.bootstrap.discovery import DiscoveryRefused, join_cluster

        async def join() -> str:
            try:
                return await join_cluster(self.config)
            except DiscoveryRefused as refusal:
                raise StartError(f"failed to join discovery cluster ({refusal})") from refusal

        try:
            async with asyncio.TaskGroup() as group:
                stopping = group.create_task(self._stop.wait(), name="wait_stop")
                joining = group.create_task(join(), name="discovery")
                await asyncio.wait((joining, stopping), return_when=asyncio.FIRST_COMPLETED)
                stopping.cancel()
                joining.cancel()
        except* StartError as errors:
            raise errors.exceptions[0] from None
        return None if joining.cancelled() else joining.result()

    def _skip_defragmentation(self, member: Member) -> None:
        """Logs "Skipping defragmentation", as etcd does, if `--bootstrap-defrag-threshold-megabytes` is set.

        etcdcore never defragments at startup.
        """
        threshold = self._defrag_threshold_bytes
        if threshold:
            file_bytes, used_bytes = member.store_bytes()
            sizes = (
                ("current-db-size", file_bytes),
                ("current-db-size-in-use", used_bytes),
                ("experimental-bootstrap-defrag-threshold", threshold),
            )
            fields: dict[str, object] = {}
            for name, size in sizes:
                fields |= {f"{name}-bytes": size, name: f"{size / 1e6:.1f} MB"}
            _log.info("Skipping defragmentation", **fields)

    async def _serve_clients(self, group: asyncio.TaskGroup, server: EtcdServer) -> None:
        try:
            await server.start(group)
            self._announce(server)
            await self._stop.wait()
            await server.member.hand_over()
            _log.info("stopping: watches are cut, calls in progress end")
        finally:
            await server.stop()

    async def _until_ready(self, group: asyncio.TaskGroup, member: Member, check: CorruptionCheck) -> bool:
        """Waits until the member may serve clients. Returns False if `stop` was called first. Raises StartError."""
        preparing = group.create_task(self._prepare(member, check), name="publish")
        stopping = group.create_task(self._stop.wait(), name="wait_stop")
        await asyncio.wait((preparing, stopping), return_when=asyncio.FIRST_COMPLETED)
        stopping.cancel()
        preparing.cancel()
        if self._stop.is_set():
            return False
        if refusal := preparing.result():
            raise StartError(refusal)
        return True

    async def _prepare(self, member: Member, check: CorruptionCheck) -> str:
        """Publishes the member's name and client URLs, then runs the initial corruption check if it is enabled.

        Returns an error message if the check finds a difference, otherwise an empty string.
        """
        await publish(member)
        if "InitialCorruptCheck" not in self.config.feature_gates:
            return ""
        return await check.find_difference(api_settings(self.config).request_timeout_s)

    def _announce(self, server: EtcdServer) -> None:
        member_id = f"{server.member.member_id:x}"
        leader_id, term = f"{server.member.leader_id:x}", server.member.term
        if server.member.is_alone:
            _log.info(f"raft.node: {member_id} elected leader {leader_id} at term {term}")
        _log.info("published this member's name and client URLs", local_member_id=member_id, name=self.config.name)
        _log.info("ready to serve client requests")
        for url in server.client_urls:
            what = "secure" if url.is_secure else "insecurely"
            _log.info(f"serving client traffic {what}", address=str(url))
        self.server = server
        self.ready.set()


async def _open_member(config: ServerConfig, peers: PeerPort) -> Member:
    try:
        settings = await own_settings(config)
        return Member.open(settings, UnsyncedFileOps() if config.unsafe_no_fsync else None, connect=peers.connect)
    except ConfigError as error:
        raise StartError(str(error)) from error
    except (StorageError, EngineError, OSError) as error:
        raise StartError(f"the data directory cannot be opened: {error}") from error
