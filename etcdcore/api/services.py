"""Builds the table of all gRPC methods of one member, and runs the services' background tasks.

Add a new service in `build_services`. The services on the hot path (`kv`, `watch`, `lease`) define their own method
classes. The other services register async functions with `unary` or `server_stream`.

A server calls `build_services`, passes `Services.table` to its transports, and runs `Services.serve` as a task.
"""

import asyncio
from random import Random
from typing import Final, final

from etcdcore.api.admin.auth import AuthService
from etcdcore.api.admin.cluster import ClusterService
from etcdcore.api.admin.health import HealthService, add_health
from etcdcore.api.admin.maintenance import MaintenanceService
from etcdcore.api.admin.reflection import add_reflection
from etcdcore.api.admin.snapshot import SNAPSHOT_PATH, SnapshotService
from etcdcore.api.calls.admin_calls import AdminCalls
from etcdcore.api.calls.gate import Gate
from etcdcore.api.calls.gated import add_gated
from etcdcore.api.calls.leader_watch import LeaderWatch
from etcdcore.api.calls.response_queue import ResponseQueue
from etcdcore.api.calls.tasks import (
    CallTasks,
    ServerStreamHandler,
    TaskMethod,
    TaskServerStreamMethod,
    UnaryHandler,
)
from etcdcore.api.calls.token_wait import TokenWait
from etcdcore.api.calls.write_call import time_out_all
from etcdcore.api.codec.header import Headers
from etcdcore.api.concurrency.services import add_lock_and_election
from etcdcore.api.kv.jobs import KvContext
from etcdcore.api.kv.range_stream import RANGE_STREAM, RangeStreamService
from etcdcore.api.kv.service import add_kv
from etcdcore.api.lease.service import LeaseService, add_lease
from etcdcore.api.settings import ApiSettings
from etcdcore.api.watch import WatchService, add_watch
from etcdcore.errors import CoreError, ServerStopped
from etcdcore.logs.logger import get_logger
from etcdcore.member.member import Member
from etcdcore.rpc.calls import MethodTable
from etcdcore.rpc.local import LocalChannel

_log = get_logger()

POLL_INTERVAL_S: Final = 0.05
"""How often to check for timed-out writes, a missing leader, and keepalives that wait for a lease's revocation."""


VERSION_INTERVAL_S: Final = 4.0
"""How often the leader updates the cluster version. The interval is etcd's."""
PUBLISH_RETRY_S: Final = 0.5
"""The delay before a member tries again to record its name and client URLs in the cluster's member list."""


@final
class Services:
    """The table of one member's gRPC methods, and the objects that the services share."""

    def __init__(self, member: Member, settings: ApiSettings) -> None:
        self.member: Final = member
        self.settings: Final = settings
        self.table: Final = MethodTable()
        self.table.memory.bytes_max = settings.response_bytes_max // 2
        self.responses: Final = ResponseQueue(self.table.memory)
        self.etcd_methods: Final = MethodTable()
        """The gRPC methods that check the caller's auth token.

        They are added to `table` inside a `TokenWait`, which delays a call whose token this member does not know yet.
        """
        self.gate: Final = Gate(member, settings)
        self.headers: Final = Headers(member)
        self.tasks: Final = CallTasks()
        self.health: Final = HealthService()
        rng = Random()
        self.leader_watch: Final = LeaderWatch(settings.election_timeout_s)
        self.kv: Final = KvContext(member, self.gate, self.headers, settings, self.responses)
        self.leases: Final = LeaseService(self.kv, self.leader_watch, rng.getrandbits(63))
        self.watches: Final = WatchService(
            member, self.gate, self.headers, settings, self.leader_watch, rng, self.table.memory
        )

    def unary(self, path: str, handler: UnaryHandler) -> None:
        self.etcd_methods.add(TaskMethod(path, self.tasks, handler))

    def server_stream(self, path: str, handler: ServerStreamHandler) -> None:
        self.etcd_methods.add(TaskServerStreamMethod(path, self.tasks, handler))

    async def serve(self) -> None:
        """Runs the services' background tasks. Cancelling this coroutine ends all calls in progress."""
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self.tasks.serve(), name="api_tasks")
                group.create_task(self._serve_clock(), name="api_clock")
                group.create_task(self._serve_versions(), name="api_versions")
                group.create_task(self.watches.serve_catch_up(), name="api_watch_catch_up")
                group.create_task(self.watches.serve_progress(), name="api_watch_progress")
        finally:
            self.watches.end_all()
            self.responses.close()

    async def _serve_versions(self) -> None:
        """Records this member's name and client URLs in the cluster's member list, retrying on failure.

        After that, updates the cluster version periodically while this member is the leader.
        """
        admin = self.member.admin
        is_published = False
        while True:
            try:
                if is_published:
                    await admin.update_version()
                else:
                    await self.member.wait_writable()
                    await admin.publish()
                    is_published = True
            except ServerStopped:
                return
            except CoreError:
                _log.debug("version_not_published")  # Retried below; there may be no leader yet.
            await asyncio.sleep(VERSION_INTERVAL_S if is_published else PUBLISH_RETRY_S)

    async def _serve_clock(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            await asyncio.sleep(POLL_INTERVAL_S)
            self.leader_watch.poll(self.member.has_leader, loop.time())
            self.leases.step()
            overdue = self.member.overdue(self.settings.request_timeout_s)
            self.member.counts.proposals_failed += time_out_all(overdue)


def build_services(member: Member, settings: ApiSettings | None = None) -> Services:
    """Builds all gRPC services for a member. The member must be open, but need not be running yet."""
    services = Services(member, ApiSettings() if settings is None else settings)
    add_kv(services.etcd_methods, services.kv)
    add_lease(services.etcd_methods, services.leases)
    add_watch(services.etcd_methods, services.watches)
    calls = AdminCalls(member, services.gate, services.headers)
    maintenance = MaintenanceService(calls, services.health, services.settings.stop_on_defrag)
    for service in (AuthService(calls), ClusterService(calls), maintenance):
        for path, handler in service.methods():
            services.unary(path, handler)
    ranges = RangeStreamService(calls, services.settings.request_bytes_max, services.table.memory)
    services.server_stream(RANGE_STREAM, ranges.serve_call)
    services.server_stream(SNAPSHOT_PATH, SnapshotService(member, services.gate).serve_call)
    TokenWait(member, services.gate, services.tasks).add_methods(services.table, services.etcd_methods)
    ungated = MethodTable()
    add_health(ungated, services.health)
    add_lock_and_election(ungated, services.tasks, LocalChannel(services.table))
    add_gated(services.table, services.gate, ungated)
    add_reflection(services.table)
    return services
