"""Supports listeners that override `RevisionListener.revision_applied` with a deprecated signature.

Such an override omits or renames the last parameter, `note`, which carries the metadata of a transaction.
"""

import inspect
from collections.abc import Callable
from typing import Final, final

from etcdcore.deprecation import warn_deprecated
from etcdcore.errors import CoreError
from etcdcore.member.proposals import Proposal, RevisionListener
from etcdcore.types import KeyEvent, MemberId, Term


def adapt_listener(listener: RevisionListener) -> RevisionListener:
    """Returns the listener, wrapped in an adapter if its `revision_applied` has no parameter named `note`."""
    method: Callable[..., None] = listener.revision_applied
    try:
        signature = inspect.signature(method)
    except ValueError:  # A compiled override may have no signature; the compiler has checked it.
        return listener
    # The name matters, because code compiled with mypyc passes `note` by keyword to a subclass that is not compiled.
    if "note" in signature.parameters:
        return listener
    try:
        signature.bind(0, [], None, b"")
    except TypeError:
        name = type(listener).__name__
        warn_deprecated(f"{name}.revision_applied without a fourth parameter is deprecated; add `note: bytes`")
        return ListenerAdapter(listener, takes_note=False)
    return ListenerAdapter(listener, takes_note=True)


@final
class ListenerAdapter(RevisionListener):
    """Forwards every call to `listener`.

    The `note` argument of `revision_applied` is passed by position if `takes_note`, and is otherwise omitted.
    """

    __slots__ = ("_revision_applied", "_takes_note", "listener")

    def __init__(self, listener: RevisionListener, *, takes_note: bool) -> None:
        self.listener: Final = listener
        self._revision_applied: Final[Callable[..., None]] = listener.revision_applied
        self._takes_note: Final = takes_note

    def revision_applied(
        self, revision: int, events: list[KeyEvent], proposal: Proposal | None, note: bytes = b""
    ) -> None:
        if self._takes_note:
            self._revision_applied(revision, events, proposal, note)
        else:
            self._revision_applied(revision, events, proposal)

    def wants_known_changes(self) -> bool:
        return self.listener.wants_known_changes()

    def note_applied(self, revision: int, note: bytes, proposal: Proposal | None) -> None:
        self.listener.note_applied(revision, note, proposal)

    def leadership_changed(self, leader_id: MemberId, term: Term, is_writer: bool) -> None:
        self.listener.leadership_changed(leader_id, term, is_writer)

    def state_replaced(self, revision: int) -> None:
        self.listener.state_replaced(revision)

    def peer_data_received(self, member_id: MemberId, data: bytes) -> None:
        self.listener.peer_data_received(member_id, data)

    def peer_lost(self, member_id: MemberId) -> None:
        self.listener.peer_lost(member_id)

    def batch_applied(self) -> None:
        self.listener.batch_applied()

    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        return self.listener.leases_expired(lease_ids)

    def write_state_changed(self, error: CoreError | None) -> None:
        self.listener.write_state_changed(error)

    def member_failed(self, error: BaseException) -> None:
        self.listener.member_failed(error)
