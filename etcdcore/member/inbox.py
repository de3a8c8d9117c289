"""Delivers what the transport receives from peers to the member, on the member's event loop.

Outgoing messages use `ports.PeersPort`.
"""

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
    """Receives messages and application data from peers. An exception while handling them stops the member."""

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
        """Dispatches peers' messages, which may be out of order, late or repeated.

        Lease and membership requests and their responses go to `LeaderCalls`. All other messages go to the Raft driver.
        """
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
        """Reports to Raft that messages to the peer `member_id` were not delivered."""
        if self._lifecycle.is_running:
            self._driver.peer_unreachable(member_id)

    def snapshot_sent(self, member_id: MemberId, is_delivered: bool) -> None:
        """Reports to Raft whether a snapshot reached the peer. The transport calls this once for each snapshot."""
        if self._lifecycle.is_running:
            self._driver.snapshot_sent(member_id, is_delivered)

    def data_received(self, member_id: MemberId, data: bytes) -> None:
        """Passes a peer's application data to the member's listeners.

        Data arrives in order and without duplicates, and any loss is reported through `peer_lost`.
        """
        if not self._lifecycle.is_running:
            return
        try:
            for listener in list(self._driver.listeners):
                listener.peer_data_received(member_id, data)
        except Exception as error:
            self._work.fail(error)

    def peer_lost(self, member_id: MemberId) -> None:
        """Notifies the listeners that application data to or from the peer may have been lost.

        The transport calls this before it delivers any data from a new connection.
        """
        if not self._lifecycle.is_running:
            return
        try:
            for listener in list(self._driver.listeners):
                listener.peer_lost(member_id)
        except Exception as error:
            self._work.fail(error)
