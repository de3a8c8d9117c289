"""Delivers the transport's events to the member, on its loop. The opposite direction is `ports.PeersPort`."""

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
    """Receives messages and data from peers (`member.inbox`). An exception while handling them fails the member."""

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
        """Dispatches peers' messages to Raft or to the leader calls. They may be out of order, late or repeated."""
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
        """Reports that messages to the member were not delivered."""
        if self._lifecycle.is_running:
            self._driver.peer_unreachable(member_id)

    def snapshot_sent(self, member_id: MemberId, is_delivered: bool) -> None:
        """Reports whether a snapshot was delivered. Call it once for every snapshot message."""
        if self._lifecycle.is_running:
            self._driver.snapshot_sent(member_id, is_delivered)

    def data_received(self, member_id: MemberId, data: bytes) -> None:
        """Passes a peer's application data to the listeners. Between two `peer_lost` it arrives in order and once."""
        if not self._lifecycle.is_running:
            return
        try:
            for listener in list(self._driver.listeners):
                listener.peer_data_received(member_id, data)
        except Exception as error:
            self._work.fail(error)

    def peer_lost(self, member_id: MemberId) -> None:
        """Notifies the listeners that data to and from the member may be lost, before any data of a new connection."""
        if not self._lifecycle.is_running:
            return
        try:
            for listener in list(self._driver.listeners):
                listener.peer_lost(member_id)
        except Exception as error:
            self._work.fail(error)
