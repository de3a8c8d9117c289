"""Translates the notifications of the embedded store (etcdcore) into calls of the ZooKeeper server's listeners."""

from typing import Final, final

from etcdcore import (
    Command,
    CoreError,
    KeyEvent,
    Member,
    MemberId,
    NoLeader,
    NoSpace,
    OrderListener,
    Proposal,
    RevisionListener,
    Term,
)
from zkbridge.backend.embedded.ensemble import EmbeddedEnsemble
from zkbridge.backend.embedded.pages import state_pages
from zkbridge.backend.embedded.writes import Write
from zkbridge.backend.interface import REFUSED_NO_SPACE, FencedStoreListener, RevisionSink, StoreEvent

_EVENT_PUT: Final = 0


@final
class StoreListener(RevisionListener):
    """Forwards the embedded store's revisions, lease expiries, peer messages and state changes to the server."""

    __slots__ = ("_ensemble", "_is_refusing", "_listener", "_prefix", "_sink")

    def __init__(
        self, sink: RevisionSink, listener: FencedStoreListener, prefix: bytes, ensemble: EmbeddedEnsemble
    ) -> None:
        self._listener: Final = listener
        self._sink: Final = sink
        self._prefix: Final = prefix
        self._ensemble: Final = ensemble
        self._is_refusing = False

    def wants_known_changes(self) -> bool:
        return False  # The server already knows the changes of its own writes.

    def revision_applied(
        self, revision: int, events: list[KeyEvent], proposal: Proposal | None, note: bytes = b""
    ) -> None:
        if type(proposal) is Write:
            return  # `Write.applied` is called next, and reports the revision with its token.
        store_events = []
        for event in events:
            kv = event.kv
            if kv.key.startswith(self._prefix):
                is_put = event.kind == _EVENT_PUT
                store_events.append(StoreEvent(is_put, kv.key, kv.value, kv.create_revision, kv.mod_revision, kv.lease))
        if note and store_events:
            self._listener.decision_applied(revision, store_events, note)
        else:
            self._sink.revision_applied(revision, store_events)

    def note_applied(self, revision: int, note: bytes, proposal: Proposal | None) -> None:
        if type(proposal) is not Write:
            self._listener.decision_applied(revision, [], note)

    def state_replaced(self, revision: int) -> None:
        """Passes all of the tree's keys to the server again, after a Raft snapshot has replaced the store's contents.

        This method does not yield to the event loop, because the store may apply the next revision right after it.
        """
        for page in state_pages(self._ensemble.member, self._prefix, revision):
            self._sink.state_read(page)
        self._sink.state_replaced(revision)

    def leadership_changed(self, leader_id: MemberId, term: Term, is_writer: bool) -> None:
        self._ensemble.leadership_listener.leadership_changed(leader_id, is_writer)

    def peer_data_received(self, member_id: MemberId, data: bytes) -> None:
        self._ensemble.listener.data_received(member_id, data)

    def peer_lost(self, member_id: MemberId) -> None:
        self._ensemble.listener.connection_lost(member_id)

    def batch_applied(self) -> None:
        self._sink.batch_applied()

    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        return self._listener.leases_expired(lease_ids)

    def write_state_changed(self, error: CoreError | None) -> None:
        if error is None or isinstance(error, NoLeader):
            # Without a leader, writes wait for the next one.
            if self._is_refusing:
                self._is_refusing = False
                self._listener.write_state_changed(None)
            return
        self._is_refusing = True
        self._listener.write_state_changed(REFUSED_NO_SPACE if isinstance(error, NoSpace) else error.text)

    def member_failed(self, error: BaseException) -> None:
        self._listener.backend_failed(error)


@final
class ForeignWrites(OrderListener):
    """A listener for the writes of etcd clients.

    It reports the key ranges of each such write to the ZooKeeper server, before the store applies the write.
    """

    __slots__ = ("_listener", "_member")

    def __init__(self, member: Member, listener: FencedStoreListener) -> None:
        self._member: Final = member
        self._listener: Final = listener

    def command_ordered(self, command: Command) -> None:
        self._listener.foreign_write_submitted(self._member.written_intervals(command))
