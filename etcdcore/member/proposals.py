"""The callback interfaces that a member's user implements, to learn each command's outcome and each revision."""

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
    """Receives the outcome of one command or read barrier.

    Exactly one of `applied` and `dropped` is called, on the member's loop. It must not raise or await.
    """

    __slots__ = ()

    def knows_changes(self) -> bool:
        """Returns whether the proposer can derive the command's changes from its result, and so needs no events.

        If no listener wants them either, no events are built. The result of a successful transaction of plain puts and
        deletes is just the revision.
        """
        return False

    def wants_pairs(self) -> bool:
        """Returns whether the result must hold the key-value pairs of ranges and of `prev_kv`.

        They are read while the command is applied, in one step and without a size limit.
        """
        return True

    def is_brief(self) -> bool:
        """Deprecated: override `knows_changes`. If true, and if no listener wants its events, a successful transaction
        of plain puts and deletes is answered by `written` instead of `applied`.
        """
        return False

    def written(self, revision: int) -> None:
        """Deprecated: see `is_brief`. Receives the store's revision after the transaction."""
        self.applied(revision)

    @abstractmethod
    def applied(self, result: "Outcome | int") -> None:
        """Receives the result of the applied command, or the revision of a read barrier.

        A CoreError here is the command's regular answer (an unknown lease, for example), not a failure of the member.
        """

    @abstractmethod
    def dropped(self, error: CoreError, is_decided: bool) -> None:
        """Reports that the command was not applied here.

        If `is_decided`, no member will ever apply it. Otherwise its outcome is unknown.
        """


@mypyc_attr(allow_interpreted_subclasses=True)
class OrderListener(ABC):
    """Lets a user whose `leader_only` commands depend on each other learn which other commands come between them."""

    __slots__ = ()

    @abstractmethod
    def command_ordered(self, command: "Command") -> None:
        """Called on the leader for each command that is not `leader_only`, whichever member received it.

        The command will be applied after everything submitted here so far, and before everything submitted later.
        """


@mypyc_attr(allow_interpreted_subclasses=True)
class RevisionListener(ABC):
    """Receives the store's revisions and the member's events, by direct calls. An exception stops the member.

    All members report the same revisions and notes, in log order. The other events are local to each member.
    """

    __slots__ = ()

    def wants_known_changes(self) -> bool:
        """Returns whether this listener needs the events of commands whose proposals know their changes.

        It is asked before each log entry. After False it may still receive them, if another listener wants them.
        """
        return self.wants_brief()

    def wants_brief(self) -> bool:
        """Deprecated: override `wants_known_changes`."""
        return True

    @abstractmethod
    def revision_applied(
        self, revision: int, events: list[KeyEvent], proposal: Proposal | None, note: bytes = b""
    ) -> None:
        """Called for every revision, in order and before `proposal.applied`. `proposal` is its local cause, if any.

        `note` is the note of a successful transaction, else empty. An override without this parameter is deprecated.
        """

    def note_applied(self, revision: int, note: bytes, proposal: Proposal | None) -> None:
        """Called when a transaction with a note succeeded without changing a key. `revision` is the current one."""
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
        """Receives data from a peer's `Member.send_peer_data`. Between two `peer_lost` it arrives in order and once."""
        return

    def peer_lost(self, member_id: MemberId) -> None:
        """Called when data in flight to or from the member is lost. Both sides get this call before any more data."""
        return

    @abstractmethod
    def batch_applied(self) -> None:
        """Called at the end of a slice of applied entries, so that the listener can flush its output."""

    @abstractmethod
    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        """Called on the leader with expired leases. Returns those that it handles; the member revokes the rest."""

    @abstractmethod
    def write_state_changed(self, error: CoreError | None) -> None:
        """Called with the reason why writes are refused or must wait, and with None when they proceed again."""

    @abstractmethod
    def member_failed(self, error: BaseException) -> None:
        """Called when the member has failed for good. Everything in flight has already been dropped."""
