"""Where sessions are written down when clients open them or come back with one: the interface that the keeper sees,
and the desk that plans them here."""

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
from zkbridge.server.sessions.moves import Attacher, ReturningClient, SessionMoves
from zkbridge.sessions.owners import SessionOwners
from zkbridge.tree.overlay import Overlay

LEASE_SLACK_MS: Final = 15_000
"""How much longer than its session a lease lives: renewals are batched by ticks and a restart has to fit in."""


def lease_ttl_s(timeout_ms: int, slack_ms: int) -> int:
    """Whole seconds, rounded up, for a session's lease."""
    return (timeout_ms + slack_ms + 999) // 1000


@mypyc_attr(allow_interpreted_subclasses=True)
class SessionApplicant(Attacher):
    """Who asks for sessions in the name of clients. Sees in the replica that a new one is there."""

    __slots__ = ()

    @abstractmethod
    def opening_failed(self, session_id: int) -> None:
        """The new session was not written, or nobody knows: its client has to come again."""


@mypyc_attr(allow_interpreted_subclasses=True)
class SessionOpener(ABC):
    """Has sessions written down."""

    __slots__ = ()

    @property
    @abstractmethod
    def can_open(self) -> bool:
        """Whether a new session can be written, now or once the writer has changed."""

    @abstractmethod
    def open(self, applicant: SessionApplicant, session_id: int, timeout_ms: int, password: bytes) -> None:
        """A new session of this bridge."""

    @abstractmethod
    def fetch(self, returning: ReturningClient) -> None:
        """`attach_here` follows once the replica shows that the session is this bridge's, or that it is none."""

    def forward_close(self, session_id: int) -> None:  # noqa: B027  # only an ensemble has a writer elsewhere
        """Its client has asked for the end and left before that was placed. Tells the writer, if that is another."""


@final
class LocalSessionOpener(SessionOpener):
    """Plans them here. Invariant: a lease is granted before the transaction that opens its session."""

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
        # An opening that the last writer did not decide comes when this one begins, which may fail at once for want of
        # room; or another bridge gave out this id. The client comes again and gets the next one.
        if not self._committer.can_submit or self._overlay.is_session_open(session_id):
            applicant.opening_failed(session_id)
            return
        context = server_context(self._keyspace, wall_ms())
        plan = plan_open_session(session_id, timeout_ms, password, self._overlay, context, self._owners.own)
        self._backend.grant_lease(session_id, lease_ttl_s(timeout_ms, self._lease_slack_ms))
        self._committer.submit(plan, _Opening(applicant))

    def fetch(self, returning: ReturningClient) -> None:
        self._moves.fetch(returning)


@final
class _Opening(PendingWrite):
    """A new session on its way. Its client gets its answer when the replica shows the session."""

    __slots__ = ("_applicant",)

    def __init__(self, applicant: SessionApplicant) -> None:
        self._applicant: Final = applicant

    def applied(self, plan: Plan) -> None:
        pass

    def refused(self, plan: Plan) -> None:
        self._applicant.opening_failed(plan.session_id)

    def plan_again(self) -> None:
        pass

    def dropped(self, plan: Plan, reason: str, is_decided: bool) -> None:
        self._applicant.opening_failed(plan.session_id)
