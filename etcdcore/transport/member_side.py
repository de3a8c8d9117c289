"""Adapts a `Member` to the `OwnMember` interface that the transport uses."""

from collections.abc import Callable, Container, Sequence
from typing import Final, final

from etcdcore.apply.members import ClusterMember
from etcdcore.config.initial_cluster import Roster
from etcdcore.member.member import Member
from etcdcore.raft.messages import Message
from etcdcore.snapshot.ports import SnapshotPort
from etcdcore.transport.hello import Identity
from etcdcore.transport.own_member import OwnMember
from etcdcore.types import MemberId


@final
class MemberSide(OwnMember):
    """Connects the transport to the local `Member`.

    The argument `started` is the process's start time in nanoseconds since 1970. The argument `removed` is a callback
    that runs when a peer reports that this member was removed from the cluster.
    """

    def __init__(self, member: Member, started: int, removed: Callable[[], None], roster: Roster | None) -> None:
        self._roster: Final = roster
        self._member: Final = member
        self._started: Final = started
        self._removed: Final = removed

    def identity(self) -> Identity:
        member = self._member
        own = member.admin_state.members.members.get(member.member_id)
        urls = member.config.peer_urls if own is None else own.peer_urls
        return Identity(member.cluster_id, member.member_id, self._started, tuple(urls))

    @property
    def snapshots(self) -> SnapshotPort | None:
        return self._member.snapshots

    def members(self) -> Sequence[ClusterMember]:
        members, roster = self._member.admin.members(), self._roster
        if roster is None:
            return members
        return [
            ClusterMember(one.member_id, one.name, roster.urls_of(one.name, one.peer_urls), (), one.is_learner)
            for one in members
        ]

    def removed(self) -> Container[int]:
        return self._member.admin_state.members.removed

    def messages_received(self, messages: Sequence[Message]) -> None:
        self._member.inbox.messages_received(messages)

    def peer_unreachable(self, member_id: MemberId) -> None:
        self._member.inbox.peer_unreachable(member_id)

    def snapshot_sent(self, member_id: MemberId, is_delivered: bool) -> None:
        self._member.inbox.snapshot_sent(member_id, is_delivered)

    def peer_data_received(self, member_id: MemberId, data: bytes) -> None:
        self._member.inbox.data_received(member_id, data)

    def excuses_silence(self) -> bool:
        return self._member.expiry_delay_ms() > 0

    def peer_lost(self, member_id: MemberId) -> None:
        self._member.inbox.peer_lost(member_id)

    def was_removed(self) -> None:
        self._member.changes.note_removal()
        self._removed()
