"""Tests how a server opens sessions without forwarding, on a store that applies writes only when the test asks."""

from tests.simulation.bridge.memory_backend import MemoryBackend
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.jute.records import ConnectRequest
from zkbridge.keyspace.keys import Keyspace
from zkbridge.server.connection.connection import Connection
from zkbridge.server.sessions.moves import SessionMoves
from zkbridge.server.sessions.opener import LocalSessionOpener, SessionApplicant
from zkbridge.sessions.owners import SessionOwners
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.replica import Replica


class Applicant(SessionApplicant):
    """A fake client connection that records the ids of the sessions that could not be opened."""

    def __init__(self) -> None:
        self.failed: list[int] = []

    def attach_here(self, client: Connection, request: ConnectRequest) -> None:
        raise AssertionError("no client reconnects")

    def opening_failed(self, session_id: int) -> None:
        self.failed.append(session_id)


def test_a_session_that_no_plan_can_be_submitted_for_is_not_opened() -> None:
    """A new leader retries the session creations that the old leader left unfinished, possibly before it can write."""
    backend, keyspace, owners = MemoryBackend(is_automatic=False), Keyspace(), SessionOwners()
    overlay = Overlay(Replica())
    committer = OrderedCommitter(backend, overlay, keyspace.fence_key)
    moves = SessionMoves(backend, committer, overlay, SessionTable(100, 200, 2000, 0), keyspace, owners)
    opener = LocalSessionOpener(
        backend=backend, committer=committer, overlay=overlay, keyspace=keyspace, owners=owners, moves=moves
    )
    applicant = Applicant()
    assert not opener.can_open
    opener.open(applicant, 7, 1000, bytes(16))
    assert applicant.failed == [7]
    assert not backend.tokens and not overlay.is_session_open(7)
