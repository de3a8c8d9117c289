"""Writes new and moved sessions to the store: the `SessionOpener` interface, and its local implementation."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.backend.interface import Backend
from zkbridge.commit.committer import Committer
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import PendingWrite, Plan, server_context
from zkbridge.plan.session import plan_open_session
from zkbridge.server.clock import wall_ms
from zkbridge.server.sessions.moves import Attacher, ReconnectingClient, SessionMoves
from zkbridge.sessions.owners import SessionOwners
from zkbridge.tree.overlay import Overlay

LEASE_SLACK_MS: Final = 15_000
"""How much longer than its session a lease lives. It covers the batching of renewals and a restart."""


def lease_ttl_s(timeout_ms: int, slack_ms: int) -> int:
    """Returns the TTL of a session's lease in seconds, rounded up."""
    return (timeout_ms + slack_ms + 999) // 1000


@mypyc_attr(allow_interpreted_subclasses=True)
class SessionApplicant(Attacher):
    """Requests sessions for clients. It learns that one is open when the replica applies it."""

    __slots__ = ()

    @abstractmethod
    def opening_failed(self, session_id: int) -> None:
        """Called when the new session was not written, or its outcome is unknown. The client has to reconnect."""


@mypyc_attr(allow_interpreted_subclasses=True)
class SessionOpener(ABC):
    """Writes sessions to the store, directly or through the leader."""

    __slots__ = ()

    @property
    @abstractmethod
    def can_open(self) -> bool:
        """True if a new session can be written now, or can wait for the next writer."""

    @abstractmethod
    def open(self, applicant: SessionApplicant, session_id: int, timeout_ms: int, password: bytes) -> None:
        """Opens a new session that belongs to this server."""

    @abstractmethod
    def fetch(self, reconnecting: ReconnectingClient) -> None:
        """Moves a session to this server. Calls `attach_here` when the replica shows the move or its refusal."""

    def forward_close(self, session_id: int) -> None:  # noqa: B027  # only an ensemble has a writer elsewhere
        """Forwards to the writer, if that is another server, a close whose client left before it was submitted."""


@final
class LocalSessionOpener(SessionOpener):
    """Plans the writes of sessions on this server. It grants a session's lease before it submits the opening."""

    __slots__ = ("_backend", "_committer", "_keyspace", "_lease_slack_ms", "_moves", "_overlay", "_owners")

    def __init__(
        self,
        *,
        backend: Backend,
        committer: Committer,
        overlay: Overlay,
        keyspace: Keyspace,
        owners: SessionOwners,
        moves: SessionMoves,
        lease_slack_ms: int = LEASE_SLACK_MS,
    ) -> None:
        self._backend: Final = backend
        self._committer: Final = committer
        self._overlay: Final = overlay
        self._keyspace: Final = keyspace
        self._owners: Final = owners
        self._moves: Final = moves
        self._lease_slack_ms: Final = lease_slack_ms

    @property
    def can_open(self) -> bool:
        return self._committer.can_submit

    def open(self, applicant: SessionApplicant, session_id: int, timeout_ms: int, password: bytes) -> None:
        # A new writer resubmits undecided openings, and may find its disk full. Or another server has used this id. In
        # both cases the client reconnects and gets the next id.
        if not self._committer.can_submit or self._overlay.is_session_open(session_id):
            applicant.opening_failed(session_id)
            return
        context = server_context(self._keyspace, wall_ms())
        plan = plan_open_session(session_id, timeout_ms, password, self._overlay, context, self._owners.own)
        self._backend.grant_lease(session_id, lease_ttl_s(timeout_ms, self._lease_slack_ms))
        self._committer.submit(plan, _Opening(applicant))

    def fetch(self, reconnecting: ReconnectingClient) -> None:
        self._moves.fetch(reconnecting)


@final
class _Opening(PendingWrite):
    """Reports a failed opening to the applicant. On success, the client is answered when the replica applies it."""

    __slots__ = ("_applicant",)

    def __init__(self, applicant: SessionApplicant) -> None:
        self._applicant: Final = applicant

    def applied(self, plan: Plan) -> None:
        pass

    def refused(self, plan: Plan) -> None:
        self._applicant.opening_failed(plan.session_id)

    def plan_again(self) -> None:
        pass

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        self._applicant.opening_failed(plan.session_id)
