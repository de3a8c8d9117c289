"""The peer port, on which members connect to each other. It is open from before the first election until shutdown.

Members exchange Raft messages on the port, in the protocol of the package `transport`. The port also answers HTTP
requests for the version, the member list and the store's hash. If the configuration lists all members (a `Roster`), the
port also assigns member ids to joining members.
"""

import asyncio
import json
import time
from collections.abc import Callable, Sequence
from random import Random
from typing import Final, final

from etcdcore.bootstrap.admission import Admission
from etcdcore.bootstrap.messages import MEMBER_ID_PATH, answer
from etcdcore.config.errors import ConfigError
from etcdcore.config.initial_cluster import Roster
from etcdcore.config.settings import PEER_URLS_DEFAULT, ServerConfig
from etcdcore.errors import CoreError, EngineError, ServerStopped
from etcdcore.logs.logger import get_logger
from etcdcore.member.member import Member
from etcdcore.member.ports import PeersPort
from etcdcore.rpc.calls import MethodTable
from etcdcore.rpc.http import HttpHandler, HttpRequest, HttpResponse
from etcdcore.rpc.listener import Listener
from etcdcore.rpc.listening import NotFoundHandler, OpenPorts, StartError, limits_of, peer_tls_of, port_tls
from etcdcore.server.corruption import CorruptionCheck
from etcdcore.storage.errors import DataDirUnusable, StorageError
from etcdcore.transport.dialer import Dialer
from etcdcore.transport.member_side import MemberSide
from etcdcore.transport.pages import HASH_PATH
from etcdcore.transport.transport import PeerTransport
from etcdcore.web.pages import plain_error, version
from etcdcore.web.status import MemberStatus

_log = get_logger()

SILENCE_ELECTION_TIMEOUTS: Final = 3
"""A peer connection that is silent for this many election timeouts is reopened."""

PUBLISH_PAUSE_S: Final = 0.2
"""The pause between two attempts to publish this member's name and client URLs."""


async def publish(member: Member, peer_urls: Sequence[str] = ()) -> None:
    """Publishes this member's name and client URLs to the cluster, retrying until a leader commits them.

    In a single-member cluster, also sets the member's peer URLs to `peer_urls`. In a larger cluster, the operator must
    change peer URLs with `etcdctl member update`.
    """
    while True:
        try:
            await member.wait_writable()
            await member.admin.publish()
            if peer_urls and member.is_alone and set(peer_urls) != set(member.admin.members()[0].peer_urls):
                await member.admin.update_member(member.member_id, peer_urls)
            return
        except ServerStopped:
            return
        except CoreError as error:
            _log.warning("could not publish this member's name and client URLs; retrying", error=error.text)
            await asyncio.sleep(PUBLISH_PAUSE_S)


@final
class PeerPort:
    """A member's peer listener and its transport to the other members.

    Pass `connect` to `Member.open`, then call `start`. Call `stop` after the member has stopped.
    """

    def __init__(
        self, config: ServerConfig, removed: Callable[[], None] | None = None, roster: Roster | None = None
    ) -> None:
        """The callback `removed` runs when a peer reports that this member was removed from the cluster."""
        self._config: Final = config
        self._roster: Final = roster
        self._removed: Final = removed
        self._is_removed: Final = asyncio.Event()
        self._open: Final = OpenPorts(config)
        self._transport: PeerTransport | None = None
        self._serving: asyncio.Task[None] | None = None

    def connect(self, member: Member) -> PeersPort:
        """Creates the transport that `member` uses to send messages to its peers. Opens no connection yet."""
        silence_s = SILENCE_ELECTION_TIMEOUTS * self._config.election_timeout_ms / 1000
        side = MemberSide(member, time.time_ns(), self._note_removal, self._roster)
        has_port = bool(self._config.listen_peer_urls)
        self._transport = PeerTransport(side, Dialer(peer_tls_of(self._config)), silence_s, Random(), has_port)
        return self._transport

    def _note_removal(self) -> None:
        self._is_removed.set()
        if self._removed is not None:
            self._removed()

    @property
    def transport(self) -> PeerTransport:
        """The connections to the other members, which `connect` created. The metrics page reads their counters."""
        assert self._transport is not None, "a member was connected"
        return self._transport

    async def start(self, group: asyncio.TaskGroup, member: Member) -> None:
        """Opens the peer port and starts connecting to the peers. Call `stop` even if this raises StartError."""
        config, transport, roster = self._config, self.transport, self._roster
        admission = None if roster is None else Admission(member, roster, Dialer(peer_tls_of(config)))
        listener = Listener(group, MethodTable(), _PeerPages(member, admission), limits_of(config), transport)
        try:
            tls = port_tls(config, config.peer_tls, config.listen_peer_urls, "peer")
        except ConfigError as error:
            raise StartError(str(error)) from error
        await self._open.listen(listener, config.listen_peer_urls, tls, "listen-peer-urls")
        self._serving = group.create_task(transport.serve(), name="transport")

    async def serve(self, member: Member) -> None:
        """Runs the member, the peer port and the corruption checks until the member is stopped.

        Raises OSError if the port cannot be opened, DataDirUnusable if this member was removed from the cluster, and
        the member's own error if it fails.
        """
        own_urls = self._config.initial_advertise_peer_urls
        is_guessed = self._roster is not None and self._roster.is_own_url_guessed
        if is_guessed and member.admin.members()[0].peer_urls != PEER_URLS_DEFAULT:
            own_urls = ()  # A guessed URL must not replace a stored one.
        try:
            async with asyncio.TaskGroup() as group:
                watching = group.create_task(self._until_removed(member), name="removal")
                publishing = group.create_task(publish(member, own_urls), name="publish")
                checking = group.create_task(CorruptionCheck(self._config, member).serve(), name="corruption checks")
                try:
                    await self.start(group, member)
                    await member.serve()
                finally:
                    watching.cancel()
                    publishing.cancel()
                    checking.cancel()
                    await self.stop()
        except* StartError as errors:
            raise OSError(str(errors.exceptions[0])) from None
        except* (StorageError, EngineError) as errors:
            raise errors.exceptions[0] from None

    async def _until_removed(self, member: Member) -> None:
        await self._is_removed.wait()
        await member.changes.wait_removal_answered()
        raise DataDirUnusable(
            "this member has been permanently removed and cannot rejoin with its data directory: add it as a new "
            "member and start it with an empty one"
        )

    async def stop(self) -> None:
        if self._serving is not None:
            self._serving.cancel()
        await self._open.stop(0)


@final
class _PeerPages(HttpHandler):
    """Answers HTTP requests on the peer port, such as `/version` and `/members`.

    etcd's Raft-over-HTTP endpoints are not implemented and return 404.
    """

    def __init__(self, member: Member, admission: Admission | None) -> None:
        self._member: Final = member
        self._admission: Final = admission

    async def handle(self, request: HttpRequest) -> HttpResponse:
        if request.path == "/version":
            return version(request, MemberStatus(self._member))
        if request.path == "/members" and request.method == "GET":
            headers = {"Content-Type": "application/json", "X-Etcd-Cluster-ID": f"{self._member.cluster_id:x}"}
            return HttpResponse(200, headers, self._members().encode())
        if request.path == HASH_PATH and request.method == "GET":
            return await self._hash(request)
        if request.path == MEMBER_ID_PATH and request.method == "POST" and self._admission is not None:
            return await answer(request, self._admission.assign_member_id)
        return await NotFoundHandler().handle(request)

    async def _hash(self, request: HttpRequest) -> HttpResponse:
        revision = request.query.get("revision", ["0"])[0]
        if not revision.isdecimal():
            return plain_error(400, f"expected a revision, got {revision!r}")
        try:
            found = await self._member.admin.hash_kv(int(revision))
        except CoreError as error:
            return plain_error(400, error.text)
        fields = {"hash": found.hash, "hash_revision": found.revision, "compact_revision": found.compacted_revision}
        return HttpResponse(200, {"Content-Type": "application/json"}, json.dumps(fields).encode())

    def _members(self) -> str:
        """Returns the member list as etcd's JSON, which omits empty fields."""
        shown = []
        for member in self._member.admin.members():
            fields: dict[str, object] = {"id": member.member_id, "peerURLs": member.peer_urls}
            if member.is_learner:
                fields["isLearner"] = True
            if member.name:
                fields["name"] = member.name
            if member.client_urls:
                fields["clientURLs"] = member.client_urls
            shown.append(fields)
        return json.dumps(shown, separators=(",", ":")) + "\n"
