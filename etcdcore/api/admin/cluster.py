"""The Cluster service: adds, removes, updates, promotes and lists members. Its response headers have no revision.

Source: etcd server/etcdserver/api/v3rpc/member.go, docs/etcd-api.md#members.
"""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final, final

from etcdcore.api.calls.admin_calls import AdminCalls, checked
from etcdcore.api.calls.tasks import UnaryHandler
from etcdcore.api.codec.generated import parse
from etcdcore.apply.members import ClusterMember
from etcdcore.config.errors import ConfigError
from etcdcore.config.urls import parse_url
from etcdcore.errors import CoreError, InvalidMemberUrls, NoPeerPort, NotEnoughStartedMembers, UnhealthyCluster
from etcdcore.logs.logger import get_logger
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.calls import Call

_log = get_logger()

PREFIX: Final = "/etcdserverpb.Cluster/"
_REASONS: Final[dict[type[CoreError], str]] = {
    UnhealthyCluster: "the voters connected to this member would not be a quorum after the change",
    NotEnoughStartedMembers: "the started members would not be a quorum after the change",
    NoPeerPort: "this server has no port for other members, start it with --listen-peer-urls",
}
PEER_URLS_MAX: Final = 64
"""The limit on peer URLs per member. It bounds the cost of checking that no other member uses one of the URLs."""


@final
class ClusterService:
    """Implements etcd's Cluster service. `methods` returns the gRPC path and the handler of each RPC."""

    def __init__(self, calls: AdminCalls) -> None:
        self._calls: Final = calls

    def methods(self) -> Sequence[tuple[str, UnaryHandler]]:
        return [
            (PREFIX + "MemberAdd", self.add),
            (PREFIX + "MemberRemove", self.remove),
            (PREFIX + "MemberUpdate", self.update),
            (PREFIX + "MemberList", self.list),
            (PREFIX + "MemberPromote", self.promote),
        ]

    async def add(self, request: bytes, call: Call) -> bytes:
        wanted = parse(rpc_pb2.MemberAddRequest, request)
        identity = self._calls.identify(call)
        urls = _checked_urls(wanted.peerURLs)
        checked(self._calls.gate.check_admin(identity))
        with _logging_rejection("add"):
            added = await self._calls.admin.add_member(urls, wanted.isLearner, int(time.time()))
        response = rpc_pb2.MemberAddResponse(member=_to_message(added), members=self._members())
        return self._calls.answer(response, 0)

    async def remove(self, request: bytes, call: Call) -> bytes:
        wanted = parse(rpc_pb2.MemberRemoveRequest, request)
        self._calls.require_admin(call)
        with _logging_rejection("remove"):
            await self._calls.admin.remove_member(wanted.ID)
        # A member that has removed itself may not have applied the removal yet.
        left = [member for member in self._members() if member.ID != wanted.ID]
        return self._calls.answer(rpc_pb2.MemberRemoveResponse(members=left), 0)

    async def update(self, request: bytes, call: Call) -> bytes:
        """Replaces a member's peer URLs. As in etcd, the syntax of the URLs is not validated.

        An empty list of URLs is refused with an error. (The same request makes etcd panic.)
        """
        wanted = parse(rpc_pb2.MemberUpdateRequest, request)
        self._calls.require_admin(call)
        is_member = any(member.member_id == wanted.ID for member in self._calls.admin.members())
        if len(wanted.peerURLs) > PEER_URLS_MAX or (is_member and not wanted.peerURLs):
            raise InvalidMemberUrls
        await self._calls.admin.update_member(wanted.ID, list(wanted.peerURLs))
        return self._calls.answer(rpc_pb2.MemberUpdateResponse(members=self._members()), 0)

    async def promote(self, request: bytes, call: Call) -> bytes:
        wanted = parse(rpc_pb2.MemberPromoteRequest, request)
        self._calls.require_admin(call)
        with _logging_rejection("promote"):
            await self._calls.admin.promote_member(wanted.ID)
        return self._calls.answer(rpc_pb2.MemberPromoteResponse(members=self._members()), 0)

    async def list(self, request: bytes, call: Call) -> bytes:
        wanted = parse(rpc_pb2.MemberListRequest, request)
        self._calls.require_user(call)
        if wanted.linearizable:
            await self._calls.admin.read_index()
        return self._calls.answer(rpc_pb2.MemberListResponse(members=self._members()), 0)

    def _members(self) -> "Sequence[rpc_pb2.Member]":
        return [_to_message(member) for member in self._calls.admin.members()]


@contextmanager
def _logging_rejection(change: str) -> Iterator[None]:
    """Logs a membership change that the strict reconfiguration check rejects, so that operators can see why."""
    try:
        yield
    except (UnhealthyCluster, NotEnoughStartedMembers) as error:
        _log.warning(f"rejecting member {change} request; {_REASONS[type(error)]}", error=error.text)
        raise


def _to_message(member: ClusterMember) -> rpc_pb2.Member:
    return rpc_pb2.Member(
        ID=member.member_id,
        name=member.name,
        peerURLs=member.peer_urls,
        clientURLs=member.client_urls,
        isLearner=member.is_learner,
    )


def _checked_urls(urls: Sequence[str]) -> Sequence[str]:
    """Validates peer URLs and returns them sorted, as etcd stores them. Raises InvalidMemberUrls."""
    if not urls or len(urls) > PEER_URLS_MAX:
        raise InvalidMemberUrls
    stripped = [url.strip() for url in urls]
    for url in stripped:
        try:
            parsed = parse_url(url)
        except ConfigError as error:
            raise InvalidMemberUrls from error
        if not parsed.is_unix and url.rstrip().endswith("/"):
            raise InvalidMemberUrls  # Even `/` is a path, and a peer URL must not have one.
    return sorted(stripped)
