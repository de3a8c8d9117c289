"""One etcd server: a member, the services around it, and the ports they are reached on. Read this first.

Start: open the member (lock, replay) -> its peers find it -> a leader is known -> bind the ports -> serve clients ->
ready. Stop, in this order and nowhere else: a leader hands over -> watches and other long calls are cut -> no more
connections, calls in progress end -> the member applies what is in flight, syncs and unlocks -> its peers lose it.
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
from etcdcore.config.settings import DISK_TIMEOUT_S, ConfigError, ServerConfig, Url
from etcdcore.errors import EngineError
from etcdcore.logs.logger import get_logger
from etcdcore.member.member import Member
from etcdcore.member.shutdown import POLL_S
from etcdcore.rpc.listening import StartError
from etcdcore.server.client_ports import Ports
from etcdcore.server.corruption import CorruptionCheck
from etcdcore.server.peer_port import PeerPort, publish
from etcdcore.storage.errors import StorageError
from etcdcore.storage.file_ops import UnsyncedFileOps
from etcdcore.web.handler import WebHandler
from etcdcore.web.status import MemberStatus

_log = get_logger()

STOP_GRACE_S: Final = 7.0
"""Calls in progress may take as long as a request may take at most, as in etcd."""


@final
class EtcdServer:
    """The services of one member on its ports. Whoever opens the member also serves and stops it."""

    def __init__(self, config: ServerConfig, member: Member, peers: PeerPort | None = None) -> None:
        """`peers`: for its counts."""
        self.config: Final = config
        self.member: Final = member
        self._peers: Final = peers
        self.services: Final[Services] = build_services(member, api_settings(config))
        self._ports: Final = Ports(config)
        self._serving: asyncio.Task[None] | None = None

    @property
    def client_urls(self) -> tuple[Url, ...]:
        """Where clients are served; empty until `start`."""
        return self._ports.client_urls

    async def start(self, group: asyncio.TaskGroup) -> None:
        """Binds and serves, with tasks of the group until `stop`, which is due even if this raises StartError."""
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
        """Cuts watches and other long calls, and lets the rest end; the member is still there meanwhile."""
        if self._serving is not None:
            self._serving.cancel()
        async with asyncio.TaskGroup() as group:
            timing_out = group.create_task(self._time_out_stranded_calls(), name="stranded calls")
            await self._ports.stop(STOP_GRACE_S)
            timing_out.cancel()

    async def _time_out_stranded_calls(self) -> None:
        """Answers the calls that wait for a quorum as soon as there is none, as when all members stop at once."""
        member = self.member
        while True:
            if member.is_stranded():
                time_out_all(member.overdue(0))
                member.time_out_reads()
            await asyncio.sleep(POLL_S)

    async def serve(self, stop: asyncio.Event, serving: Callable[[list[str]], None]) -> None:
        """`start`, tell `serving` the addresses, and `stop` when it is time. Raises StartError."""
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
    """What the services are told."""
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
class ServerLife:
    """A server with its member, from start to stop."""

    def __init__(
        self, config: ServerConfig, starting_line: Mapping[str, object] | None = None, defrag_threshold_bytes: int = 0
    ) -> None:
        """`starting_line`: what a process of its own says of its settings; the threshold is that of etcd's flag."""
        self.config: Final = config
        self._starting_line: Final = starting_line
        self._defrag_threshold_bytes: Final = defrag_threshold_bytes
        self.ready: Final = asyncio.Event()
        self.server: EtcdServer | None = None
        """Once it is ready."""
        self._stop: Final = asyncio.Event()

    def stop(self) -> None:
        """Asks for the end; again is nothing."""
        self._stop.set()

    async def serve(self) -> None:
        """Long-lived: until `stop`. Raises StartError, and what made the member fail."""
        if self._starting_line is not None:
            _log.info("starting an etcd server", **self._starting_line)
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
        """A peer says that this member is one no more: nobody will ever answer it again."""
        if not self._stop.is_set():
            _log.warning("server error", error="a peer reports that this member has been permanently removed")
            _log.warning("delete this member's data directory before adding it to a cluster again")
            self.stop()

    async def _discover(self) -> str | None:
        """The initial cluster, or None when `stop` came before it was complete. Raises StartError."""
        wal_path = self.config.data_path / LOG_PATH
        if has_log(self.config):
            text = "discovery skipped: this member already has a log, which names its cluster"
            _log.warning(text, **{"wal-dir": str(wal_path)})
            return ""
        # Few clusters are put together so, and grpcio takes long to load.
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
        """Says what etcd says when there is little to gain; here that is always so."""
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
        """False when `stop` came before. Raises StartError."""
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
        """Publishes the member to its cluster. Returns why it must not serve, or an empty string."""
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
