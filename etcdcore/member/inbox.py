"""What the way to the other members tells this one, on its loop. What goes the other way is `ports.PeersPort`."""

from collections.abc import Sequence
from typing import Final, final

from etcdcore.member.driver.driver import Driver
from etcdcore.member.driver.quorum_contact import MajorityContact
from etcdcore.member.leader_calls import LeaderCalls
from etcdcore.member.lifecycle import Lifecycle
from etcdcore.member.periodic import TaskOwner
from etcdcore.raft.messages import MSG_CALL, MSG_CALL_RESPONSE, Message
from etcdcore.types import MemberId


@final
class PeerInbox:
    """One for each member, as `member.inbox`. Each call is an outer boundary: what it raises makes the member fail."""

    __slots__ = ("_calls", "_contact", "_driver", "_lifecycle", "_work")

    def __init__(
        self, driver: Driver, calls: LeaderCalls, contact: MajorityContact, lifecycle: Lifecycle, work: TaskOwner
    ) -> None:
        self._driver: Final = driver
        self._calls: Final = calls
        self._contact: Final = contact
        self._lifecycle: Final = lifecycle
        self._work: Final = work

    def messages_received(self, messages: Sequence[Message]) -> None:
        """In any order, late, or more than once."""
        if not self._lifecycle.is_running:
            return
        try:
            for message in messages:
                self._contact.record_message(message)
                if message.kind in (MSG_CALL, MSG_CALL_RESPONSE):
                    self._driver.grace.note_applied(message.sender, message.commit)
                    self._calls.received(message)
                else:
                    self._driver.step(message)
        except Exception as error:
            self._work.fail(error)

    def peer_unreachable(self, member_id: MemberId) -> None:
        """Messages to the member were not delivered."""
        if self._lifecycle.is_running:
            self._driver.peer_unreachable(member_id)

    def snapshot_sent(self, member_id: MemberId, is_delivered: bool) -> None:
        """What became of a snapshot; to be told once for every message that carries one."""
        if self._lifecycle.is_running:
            self._driver.snapshot_sent(member_id, is_delivered)

    def data_received(self, member_id: MemberId, data: bytes) -> None:
        """What `send_data` was given over there: in order and once, between two `peer_lost`."""
        if not self._lifecycle.is_running:
            return
        try:
            for listener in list(self._driver.listeners):
                listener.peer_data_received(member_id, data)
        except Exception as error:
            self._work.fail(error)

    def peer_lost(self, member_id: MemberId) -> None:
        """Data to and from the member may be lost. Both sides are told before any data of a new connection comes."""
        if not self._lifecycle.is_running:
            return
        try:
            for listener in list(self._driver.listeners):
                listener.peer_lost(member_id)
        except Exception as error:
            self._work.fail(error)
