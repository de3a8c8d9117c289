"""A server that can't follow its leader sends its clients away in time, and one that is only slow does not."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.simulation.ensemble.bridged import ELECTION_MS, BridgedMachine
from tests.simulation.ensemble.follower import PAUSE_S, WatchedFollower
from tests.simulation.system.disk import LATENCY_S
from tests.simulation.system.run import quiet
from zkbridge.server.leader_reach import PATIENCE_ELECTIONS

ELECTION_S = ELECTION_MS / 1000
BOUND_S = 9 * ELECTION_S
"""As docs/members.md says it."""
LONG_S = 1.2 * BOUND_S


@pytest.fixture(autouse=True)
def _quiet() -> Iterator[None]:
    with quiet():
        yield


def test_a_server_whose_disk_stands_still_stops_reads() -> None:
    """It hears its leader all the time. As soon as it has caught up, it serves again."""

    def stall(follower: BridgedMachine) -> None:
        follower.disk.stalled_until_s = follower.world.now_s + LONG_S

    scenario = WatchedFollower(1, stall, LONG_S)
    scenario.run()
    assert scenario.connections == 2, "the reader was cut once"
    assert ELECTION_S < scenario.oldest_read_s() < BOUND_S


def test_a_server_that_is_cut_off_stops_reads() -> None:
    def cut_off(follower: BridgedMachine) -> None:
        follower.links.isolate({follower.member_id}, False)
        follower.world.after(LONG_S, follower.links.heal)

    scenario = WatchedFollower(1, cut_off, LONG_S)
    scenario.run()
    assert scenario.connections == 2, "the reader was cut once"
    assert ELECTION_S < scenario.oldest_read_s() < BOUND_S


def test_a_server_that_was_paused_or_has_a_slow_disk_keeps_its_clients() -> None:
    """As SIGSTOP does it, or a machine that is far too busy."""

    def pause(follower: BridgedMachine) -> None:
        assert follower.process is not None
        follower.process.loop.pause()
        follower.world.after(LONG_S, follower.process.loop.resume)

    def be_slow(follower: BridgedMachine) -> None:
        follower.disk.latency_s = (ELECTION_S / 20, ELECTION_S / 3)

    for befall in (pause, be_slow):
        scenario = WatchedFollower(1, befall, LONG_S)
        scenario.run()
        assert scenario.connections == 1, befall.__name__


def test_a_server_with_a_very_slow_disk_cuts_its_clients_only_when_their_reads_are_too_old() -> None:
    """Each step of this disk takes up to an election timeout, and some writes of the log need several."""

    def be_slow(follower: BridgedMachine) -> None:
        follower.disk.latency_s = (ELECTION_S / 5, ELECTION_S)
        follower.world.after(LONG_S, lambda: setattr(follower.disk, "latency_s", LATENCY_S))

    were_cut = set()
    for seed in range(1, 9):
        scenario = WatchedFollower(seed, be_slow, LONG_S)
        scenario.run()
        were_cut.add(scenario.connections > 1)
        assert scenario.oldest_read_s() < BOUND_S
        if scenario.connections > 1:
            # The reader and the writer each act once in a pause.
            assert scenario.oldest_read_s() > PATIENCE_ELECTIONS * ELECTION_S - 2 * PAUSE_S
    assert were_cut == {False, True}, "the seeds fall on both sides of the limit"
