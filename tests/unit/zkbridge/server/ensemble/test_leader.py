"""Tests how the leader processes the requests that followers forward to it."""

from __future__ import annotations

import asyncio
from pathlib import Path

from etcdcore.slicing import SLICE_S
from tests.simulation.bridge.world import World, run_world
from zkbridge import opcodes
from zkbridge.commit.bridge_messages import OpenSession, WriteRequest
from zkbridge.jute.records import RequestHeader, SetDataRequest
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import IGNORE_OUTCOME, Plan
from zkbridge.server.ensemble.leader import IN_FLIGHT_MAX, ForwardedWrites
from zkbridge.server.plan_rules import PlanRules
from zkbridge.server.sessions.close_policy import ClosePolicy
from zkbridge.server.writes.planners import WriteRequests
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.acl import Credentials

ASKING = 2
RULES = PlanRules(is_ttl_enabled=True, enforces_quota=False, acl_schemes=frozenset())


def forwarded_writes(world: World) -> ForwardedWrites:
    """Returns a handler of forwarded requests that commits its writes through the server of `world`."""
    overlay = world.bridge.committer._overlay
    table = SessionTable(100, 200, 2000, 0)
    requests = WriteRequests(overlay, ClosePolicy(), reconfig_error=0)
    writes = ForwardedWrites(
        backend=world.backend,
        committer=world.bridge.committer,
        writes=requests,
        overlay=overlay,
        table=table,
        keyspace=Keyspace(),
        rules=RULES,
    )
    writes.writer_began()
    return writes


def test_the_writers_any_sasl_user_setting_applies_to_forwarded_requests() -> None:
    """As in ZooKeeper, the leader checks the ACLs of forwarded writes, so the leader's setting applies."""
    forwarded = Credentials((("ip", "::1"), ("sasl", "bob")), True)
    assert RULES.apply_sasl_rule(forwarded) is forwarded
    here = PlanRules(
        is_ttl_enabled=True, enforces_quota=False, acl_schemes=frozenset(), any_sasl_user="guests"
    ).apply_sasl_rule(forwarded)
    assert (here.added, here.is_super, here.any_sasl_user) == (forwarded.added, True, "guests")


def test_a_request_that_an_overloaded_store_drops_is_resubmitted(tmp_path: Path) -> None:
    """The leader has to retry, because the forwarding follower only waits for the outcome in the log."""

    async def script(world: World) -> None:
        writes = forwarded_writes(world)
        for number in (1, 2):
            writes.receive(ASKING, OpenSession(5, number, 70 + number, 1000, b""), 0)
        token = world.backend.tokens[-1]
        world.backend.drop_newest()
        world.backend.sink.write_dropped(token, "too many requests", True)
        world.backend.apply_all()
        assert world.bridge.replica.sessions.keys() == {71, 72}
        assert not writes.waiting_count

    run_world(script, tmp_path)


def test_requests_wait_while_too_many_plans_are_in_flight(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        writes = forwarded_writes(world)
        for _ in range(IN_FLIGHT_MAX):
            world.bridge.committer.submit(Plan(opcodes.CHECK, 0, None, [], [], [], []), IGNORE_OUTCOME)
        writes.receive(ASKING, OpenSession(5, 1, 71, 1000, b""), 0)
        assert (world.bridge.committer.in_flight_count, writes.waiting_count) == (IN_FLIGHT_MAX, 1)
        world.backend.apply_all()
        assert world.bridge.replica.sessions.keys() == {71}

    run_world(script, tmp_path)


def test_large_requests_are_planned_in_slices_and_only_their_own_session_waits(tmp_path: Path) -> None:
    def set_root(number, session_id, data):
        frame = RequestHeader(number, opcodes.SET_DATA).encode() + SetDataRequest("/", data, -1).encode()
        return WriteRequest(5, number, session_id, opcodes.SET_DATA, Credentials(), frame)

    async def script(world: World) -> None:
        writes = forwarded_writes(world)
        for number in (1, 2):
            writes.receive(ASKING, OpenSession(5, number, 70 + number, 1000, b""), 0)
        world.backend.apply_all()
        for number in range(3, 8):
            writes.receive(ASKING, set_root(number, 71, bytes(50_000)), 0)
        writes.receive(ASKING, set_root(8, 71, b"last"), 0)
        writes.receive(ASKING, set_root(9, 72, b"other"), 0)
        root = world.bridge.replica.znodes["/"]
        world.backend.apply_all()
        assert (root.version, root.data) == (2, b"other")
        while writes.waiting_count:
            await asyncio.sleep(0)
            assert world.bridge.committer.in_flight_count <= 2
            world.backend.apply_all()
        assert (root.version, root.data) == (7, b"last")

    run_world(script, tmp_path, step_s=SLICE_S * 1.01)
