"""Tests session expiry, on a store that applies a write only when the test asks it to."""

import pytest

from tests.simulation.bridge.memory_backend import MemoryBackend
from zkbridge.backend.interface import REFUSED_FENCE
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import IGNORE_OUTCOME, Plan, server_context
from zkbridge.plan.session import plan_close_session
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.sessions.close_policy import ClosePolicy
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.sessions.owners import SessionOwners
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.changes import SessionOpened
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.replica import Replica

TICK_MS = 100
SESSION = 7


@pytest.mark.parametrize("is_its_own", [True, False])
def test_a_deposed_writer_forgets_a_close_that_failed(is_its_own: bool) -> None:
    """By the time this server is the leader again, the session's client may have reconnected to another server.

    The failed close is either an expiry or a closeSession that a follower has forwarded.
    """
    backend, keyspace, replica = MemoryBackend(is_automatic=False), Keyspace(), Replica()
    overlay = Overlay(replica)
    committer = OrderedCommitter(backend, overlay, keyspace.fence_key)
    began_ms = monotonic_ms()
    table = SessionTable(TICK_MS, 2 * TICK_MS, 20 * TICK_MS, began_ms)
    expirer = SessionExpirer(
        backend=backend,
        committer=committer,
        overlay=overlay,
        table=table,
        owners=SessionOwners(),
        keyspace=keyspace,
        policy=ClosePolicy(),
    )
    replica.apply(1, [SessionOpened(SESSION, 2 * TICK_MS, b"", "")])
    session = table.opened(SESSION, 2 * TICK_MS, b"", began_ms)

    def begin(revision: int) -> None:
        committer.take_over(b"")
        assert committer.fence_taken(committer.take_over_token, revision)
        expirer.writer_began()

    begin(2)
    if not is_its_own:
        plan = plan_close_session(SESSION, overlay, server_context(keyspace, 0))
        assert isinstance(plan, Plan)
        committer.submit(plan, IGNORE_OUTCOME)
    for tick in range(6):
        expirer.expire(began_ms + tick * TICK_MS)
    (close,) = backend.tokens
    assert isinstance(close, Plan) and [session.is_closing] == [True]
    committer.lose_fence()
    expirer.writer_ended()
    committer.plan_refused(close, REFUSED_FENCE, 0)
    assert not session.is_closing, "its client can still use it"
    begin(3)
    expirer.expire(began_ms)
    assert backend.tokens == [close]


def test_a_session_outlives_the_lease_that_was_granted_for_a_shorter_timeout() -> None:
    """The client has reconnected with a longer session timeout, but the TTL of an etcd lease cannot be changed."""
    backend, keyspace, replica = MemoryBackend(is_automatic=False), Keyspace(), Replica()
    overlay, began_ms = Overlay(replica), monotonic_ms()
    committer = OrderedCommitter(backend, overlay, keyspace.fence_key)
    table = SessionTable(TICK_MS, 2 * TICK_MS, 20 * TICK_MS, began_ms)
    expirer = SessionExpirer(
        backend=backend,
        committer=committer,
        overlay=overlay,
        table=table,
        owners=SessionOwners(),
        keyspace=keyspace,
        policy=ClosePolicy(),
    )
    session = table.opened(SESSION, 20 * TICK_MS, b"", began_ms)
    assert expirer.leases_expired([SESSION, SESSION + 1]) == [SESSION], (
        "the store may revoke only leases without a session"
    )
    assert not session.is_closing
