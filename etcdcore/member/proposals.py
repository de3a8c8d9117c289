"""The callback interfaces through which a program that uses a `Member` learns of command results and revisions."""

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING

from mypy_extensions import mypyc_attr

from etcdcore.errors import CoreError
from etcdcore.types import KeyEvent, MemberId, Term

if TYPE_CHECKING:
    from etcdcore.apply.commands import Command
    from etcdcore.apply.results import Outcome


@mypyc_attr(allow_interpreted_subclasses=True)
class Proposal(ABC):
    """The callback that receives the outcome of one command or linearizable read.

    Exactly one of `applied` and `dropped` is called, on the member's event loop. Neither may raise or await.
    """

    __slots__ = ()

    def knows_changes(self) -> bool:
        """Returns True if the submitter needs no list of the keys that the command changed (watch events).

        The member then saves the work of building that list, unless a listener needs it. If the list is skipped, a
        successful transaction of plain puts and deletes has only its revision as the result.
        """
        return False

    def wants_pairs(self) -> bool:
        """Returns whether the submitter needs the key-value pairs that the command's ranges and `prev_kv` options read.

        Reading them can be expensive: it has no size limit, and blocks the event loop while the command is applied.
        """
        return True

    def is_brief(self) -> bool:
        """Deprecated: override `knows_changes` instead.

        If this returns True, a successful transaction of plain puts and deletes is reported through `written`. It is
        still reported through `applied` if a listener wants the transaction's key events.
        """
        return False

    def written(self, revision: int) -> None:
        """Deprecated. Receives a transaction's revision, in place of `applied`, if `is_brief` returns True."""
        self.applied(revision)

    @abstractmethod
    def applied(self, result: "Outcome | int") -> None:
        """Receives the result of the applied command, or the revision at which a linearizable read may be served.

        A `result` that is a CoreError is the command's regular answer (an unknown lease, for example), not a failure of
        the member.
        """

    @abstractmethod
    def dropped(self, error: CoreError, is_decided: bool) -> None:
        """Called when this member gives up on the command without having applied it.

        If `is_decided`, no member will ever apply the command. Otherwise the command's outcome is unknown.
        """


@mypyc_attr(allow_interpreted_subclasses=True)
class OrderListener(ABC):
    """A listener that sees commands on the leader as soon as their log order is fixed, before they are committed.

    Use it if your program runs on the leader and computes new writes from writes that are not committed yet. The
    program submits its own writes with `leader_only=True`, and the listener receives all other commands.
    """

    __slots__ = ()

    @abstractmethod
    def command_ordered(self, command: "Command") -> None:
        """Called on the leader when it queues a command for the log, whichever member the command came from.

        Commands are applied in the order in which the leader queues them. Those submitted with `leader_only=True` are
        not reported.
        """


@mypyc_attr(allow_interpreted_subclasses=True)
class RevisionListener(ABC):
    """Receives the store's revisions and the member's events. An exception in a callback stops the member.

    All members report the same revisions and transaction metadata (`Txn.note`), in log order. The other events are
    local to each member.
    """

    __slots__ = ()

    def wants_known_changes(self) -> bool:
        """Returns whether this listener needs the key events of every command. The member asks before each log entry.

        If all listeners return False, the member builds no events for a command whose submitter needs none either
        (`Proposal.knows_changes`).
        """
        return self.wants_brief()

    def wants_brief(self) -> bool:
        """Deprecated: override `wants_known_changes`."""
        return True

    @abstractmethod
    def revision_applied(
        self, revision: int, events: list[KeyEvent], proposal: Proposal | None, note: bytes = b""
    ) -> None:
        """Called for every revision, in order, before the submitter of the command receives the result.

        `proposal` is the submitter's callback if the command was submitted on this member. `note` is the metadata
        attached to a successful transaction, else empty. An override without the `note` parameter is deprecated.
        """

    def note_applied(self, revision: int, note: bytes, proposal: Proposal | None) -> None:
        """Called when a transaction with attached metadata (`note`) succeeded without changing any key.

        `revision` is the store's current revision.
        """
        return

    def leadership_changed(self, leader_id: MemberId, term: Term, is_writer: bool) -> None:
        """Called when the leader, the term or `is_writer` changes. `leader_id` is NO_MEMBER if no leader is known.

        `is_writer` holds while this member leads and has applied an entry of its own term, hence all earlier entries.
        """
        return

    def state_replaced(self, revision: int) -> None:
        """Called after a snapshot has replaced the store. Revisions were skipped, and any key may have changed."""
        return

    def peer_data_received(self, member_id: MemberId, data: bytes) -> None:
        """Receives the data that a peer passed to `Member.send_peer_data`.

        Data arrives in order and without duplicates, and any loss is reported through `peer_lost`.
        """
        return

    def peer_lost(self, member_id: MemberId) -> None:
        """Called when application data to or from the peer may have been lost, because a connection broke.

        Both members get this call before they receive any more data from each other.
        """
        return

    @abstractmethod
    def batch_applied(self) -> None:
        """Called after a run of log entries has been applied, so that the listener can flush its output."""

    @abstractmethod
    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        """Called on the leader when leases have expired.

        Returns the ids of the leases that the listener will revoke itself. The member revokes the others.
        """

    @abstractmethod
    def write_state_changed(self, error: CoreError | None) -> None:
        """Called with the reason why writes are refused or must wait, and with None when they proceed again."""

    @abstractmethod
    def member_failed(self, error: BaseException) -> None:
        """Called when the member has stopped permanently after an error. All pending requests have already failed."""
