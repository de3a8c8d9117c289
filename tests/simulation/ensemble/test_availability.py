"""A server that cannot follow its leader disconnects its clients in time, and a server that is only slow does not."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.scale import scaled
from tests.simulation.ensemble.bridged import BridgedMachine
from tests.simulation.ensemble.variants.availability import ELECTION_S, Availability
from tests.simulation.ensemble.variants.stale_reads import PAUSE_S, StaleReads
from tests.simulation.harness.disk import LATENCY_S
from zkbridge.server.ensemble.quorum_monitor import NO_LEADER_ELECTIONS

BOUND_S = 9 * ELECTION_S
"""The documented bound on the staleness of a read."""
LONG_S = 1.2 * BOUND_S
SEEDS = range(1, 1 + scaled(2))


def test_a_server_whose_disk_stalls_stops_serving_reads() -> None:
    """The server stays in contact with the leader, and serves reads again as soon as it has caught up."""

    def stall(follower: BridgedMachine) -> None:
        follower.disk.stalled_until_s = follower.world.now_s + LONG_S

    scenario = StaleReads(1, stall, LONG_S)
    scenario.run()
    assert scenario.connections == 2, "the reader was disconnected once"
    assert ELECTION_S < scenario.oldest_read_s() < BOUND_S


def test_a_server_whose_disk_is_full_disconnects_its_clients_when_the_others_write() -> None:
    def fill(follower: BridgedMachine) -> None:
        follower.disk.is_full = True
        follower.world.after(LONG_S, lambda: setattr(follower.disk, "is_full", False))

    scenario = StaleReads(1, fill, LONG_S)
    scenario.run()
    assert scenario.connections == 2, "the reader was disconnected once"
    assert NO_LEADER_ELECTIONS * ELECTION_S - 2 * PAUSE_S < scenario.oldest_read_s() < BOUND_S


def test_a_partitioned_server_stops_serving_reads() -> None:
    def isolate(follower: BridgedMachine) -> None:
        follower.links.isolate({follower.member_id}, False)
        follower.world.after(LONG_S, follower.links.heal)

    scenario = StaleReads(1, isolate, LONG_S)
    scenario.run()
    assert scenario.connections == 2, "the reader was disconnected once"
    assert 2 * ELECTION_S < scenario.oldest_read_s() < 3 * ELECTION_S


@pytest.mark.parametrize(
    ("members", "delays"),
    [(3, {0: 0}), (3, {1: 0}), (5, {1: 0, 2: 0}), (5, {0: 0, 1: 2})],
    ids=["the leader", "a follower", "two followers", "a follower with its leader"],
)
def test_a_minority_refuses_connections_and_writes_within_one_timeout(members: int, delays: dict[int, int]) -> None:
    """`delays` maps each server of the minority to the number of additional election timeouts that it may take.

    A follower that is partitioned together with the leader takes longer, because the leader has to step down first.
    """

    def isolate(servers: list[BridgedMachine]) -> None:
        servers[0].links.isolate({servers[index].member_id for index in delays}, False)

    for seed in SEEDS:
        scenario = Availability(seed, members, isolate, 6)
        scenario.run()
        assert scenario.writing == set(range(members)) - delays.keys()
        assert scenario.disconnected.keys() == delays.keys()
        for index, delay in delays.items():
            assert scenario.refused[index] <= 1 + delay
            assert 0.5 < scenario.disconnected[index] <= 1 + delay


def test_the_last_server_of_three_refuses_writes_within_one_timeout() -> None:
    def two_die(servers: list[BridgedMachine]) -> None:
        _die(servers[0])
        _die(servers[1])

    for seed in SEEDS:
        scenario = Availability(seed, 3, two_die, 2)
        scenario.run()
        assert scenario.disconnected[2] <= 1 and not scenario.writing


def test_a_server_partitioned_while_another_is_dead_refuses_writes_within_three_timeouts() -> None:
    """This takes longer than usual, because the server cannot distinguish the partition from a busy peer."""

    def fault(servers: list[BridgedMachine]) -> None:
        _leader_dies(servers)
        servers[1].links.isolate({servers[1].member_id}, False)

    scenario = Availability(1, 3, fault, 4)
    scenario.run()
    assert 2.5 < scenario.disconnected[1] <= 3 and not scenario.writing


def _pause(server: BridgedMachine, timeouts: float) -> None:
    assert server.process is not None
    server.process.loop.pause()
    server.world.after(timeouts * ELECTION_S, server.process.loop.resume)


def _die(server: BridgedMachine) -> None:
    server.checker.member_died(server.member_id)
    server.end()


def _leader_dies(servers: list[BridgedMachine]) -> None:
    _die(servers[0])


def _leader_dies_and_a_voter_is_paused(servers: list[BridgedMachine]) -> None:
    _leader_dies(servers)
    _pause(servers[1], 2.5)


def _leader_dies_and_a_disk_stalls(servers: list[BridgedMachine]) -> None:
    _leader_dies(servers)
    servers[1].disk.stalled_until_s = servers[1].world.now_s + 3.5 * ELECTION_S


def _all_are_paused_during_an_election(servers: list[BridgedMachine]) -> None:
    _leader_dies(servers)
    servers[1].world.run_until(
        lambda: not all(one.member().has_leader for one in servers[1:]), LONG_S, "the leader's loss is noticed"
    )
    servers[1].world.run_for(ELECTION_S / 1000)
    for server in servers[1:]:
        _pause(server, 6)


@pytest.mark.parametrize(
    "fault", [_leader_dies_and_a_voter_is_paused, _leader_dies_and_a_disk_stalls, _all_are_paused_during_an_election]
)
def test_a_slow_election_disconnects_no_client(fault: Callable[[list[BridgedMachine]], None]) -> None:
    for seed in SEEDS:
        scenario = Availability(seed, 3, fault, 9)
        scenario.run()
        assert (scenario.disconnected, scenario.writing) == ({}, {1, 2})


@pytest.mark.parametrize("members", [3, 5])
def test_an_election_refuses_no_connection(members: int) -> None:
    scenario = Availability(1, members, _leader_dies, 4)
    scenario.run()
    assert not scenario.refused and not scenario.disconnected


def test_a_server_that_was_paused_or_has_a_slow_disk_keeps_its_clients() -> None:
    """The pause simulates SIGSTOP or a badly overloaded machine."""

    def pause(follower: BridgedMachine) -> None:
        assert follower.process is not None
        follower.process.loop.pause()
        follower.world.after(LONG_S, follower.process.loop.resume)

    def be_slow(follower: BridgedMachine) -> None:
        follower.disk.latency_s = (ELECTION_S / 20, ELECTION_S / 3)

    for fault in (pause, be_slow):
        scenario = StaleReads(1, fault, LONG_S)
        scenario.run()
        assert scenario.connections == 1, fault.__name__


def test_a_server_with_a_very_slow_disk_disconnects_clients_only_when_their_reads_are_too_stale() -> None:
    """Each disk operation takes up to an election timeout, and some log writes need several operations."""

    def be_slow(follower: BridgedMachine) -> None:
        follower.disk.latency_s = (ELECTION_S / 5, ELECTION_S)
        follower.world.after(LONG_S, lambda: setattr(follower.disk, "latency_s", LATENCY_S))

    were_disconnected = set()
    for seed in range(1, 9):
        scenario = StaleReads(seed, be_slow, LONG_S)
        scenario.run()
        were_disconnected.add(scenario.connections > 1)
        assert scenario.oldest_read_s() < BOUND_S
        if scenario.connections > 1:
            # The margin allows for the reader and the writer each acting only once in PAUSE_S.
            assert scenario.oldest_read_s() > NO_LEADER_ELECTIONS * ELECTION_S - 2 * PAUSE_S
    assert were_disconnected == {False, True}, "the seeds fall on both sides of the limit"
