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
"""How much longer a session's etcd lease lasts than the session's timeout.

The margin covers the delay of batched renewals, and a restart of the server.
"""


def lease_ttl_s(timeout_ms: int, slack_ms: int) -> int:
    """Returns the TTL of a session's lease in seconds, rounded up."""
    return (timeout_ms + slack_ms + 999) // 1000


@mypyc_attr(allow_interpreted_subclasses=True)
class SessionApplicant(Attacher):
    """The callback interface through which `SessionOpener.open` reports that a session could not be created.

    There is no callback for success: the new session appears when this server applies the write.
    """

    __slots__ = ()

    @abstractmethod
    def opening_failed(self, session_id: int) -> None:
        """Called when writing a new session has failed or has an unknown outcome. The client has to reconnect."""


@mypyc_attr(allow_interpreted_subclasses=True)
class SessionOpener(ABC):
    """Writes sessions to the store, directly or through the leader."""

    __slots__ = ()

    @property
    @abstractmethod
    def can_open(self) -> bool:
        """True if `open` may be called now: this server can write the session, or can queue it for a leader."""

    @abstractmethod
    def open(self, applicant: SessionApplicant, session_id: int, timeout_ms: int, password: bytes) -> None:
        """Opens a new session that belongs to this server."""

    @abstractmethod
    def move_here(self, reconnecting: ReconnectingClient) -> None:
        """Moves a reconnecting client's session to this server. Answers the client once the result is applied."""

    def forward_close(self, session_id: int) -> None:  # noqa: B027  # only an ensemble has a writer elsewhere
        """On a follower, forwards a closeSession to the leader if its client has already disconnected."""


@final
class LocalSessionOpener(SessionOpener):
    """Writes new and moved sessions directly to the store. A new session's lease is granted before its key is put."""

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

    def move_here(self, reconnecting: ReconnectingClient) -> None:
        self._moves.move_here(reconnecting)


@final
class _Opening(PendingWrite):
    """A callback that notifies `applicant` if the write of a new session fails.

    On success, the client is answered when this server applies the write.
    """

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
