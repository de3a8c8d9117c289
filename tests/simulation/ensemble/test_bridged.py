"""Under seeded faults, the ZooKeeper clients of an ensemble see one consistent history on all servers."""

from __future__ import annotations

import gc
import weakref
from collections.abc import Callable
from dataclasses import replace

import pytest

from tests.scale import scaled
from tests.simulation.ensemble.bridged import ELECTION_MS, BridgedScenario
from tests.simulation.ensemble.planted import PLANTED_IN_BRIDGES
from tests.simulation.ensemble.variants.far_behind import BridgedFarBehind
from tests.simulation.ensemble.variants.late_move import LateMove
from tests.simulation.ensemble.variants.lost_leader import LostLeader
from tests.simulation.ensemble.variants.replaced import BridgedReplacing
from tests.simulation.harness.planted import is_caught
from tests.simulation.harness.zookeeper.checkers import check_refused
from tests.simulation.harness.zookeeper.history import OK, Broken, History, Kind
from zkbridge.errors import NO_NODE, SYSTEM_ERROR
from zkbridge.server.embedded import write_path

SEEDS_PER_CHUNK = 10
CHUNKS = scaled(14)
FAR_BEHIND_SEEDS = scaled(10, minimum=3)
REPLACING_SEEDS = scaled(6, minimum=2)
CAUGHT_BY = {"fence forgotten": 54, "session expired by two": 1}
"""A seed that catches each planted bug."""


@pytest.mark.parametrize("chunk", range(CHUNKS))
def test_no_seed_violates_a_client_guarantee(chunk: int) -> None:
    faults = writes = 0
    for seed in range(1 + chunk * SEEDS_PER_CHUNK, 1 + (chunk + 1) * SEEDS_PER_CHUNK):
        scenario = BridgedScenario(seed)
        faults += len(scenario.run().faults)
        writes += scenario.write_count
    assert faults > 2 * SEEDS_PER_CHUNK, "faults take effect"
    assert writes > 100 * SEEDS_PER_CHUNK, "clients make progress"


def test_bridges_that_skip_parts_of_the_log_serve_their_clients() -> None:
    snapshots = sum(BridgedFarBehind(seed).run().snapshots for seed in range(1, 1 + FAR_BEHIND_SEEDS))
    assert snapshots > FAR_BEHIND_SEEDS // 2


def test_servers_are_replaced_under_client_load() -> None:
    scenarios = [BridgedReplacing(seed) for seed in range(1, 1 + REPLACING_SEEDS)]
    assert sum(scenario.run().snapshots for scenario in scenarios) > 0
    assert sum(scenario.replaced_count for scenario in scenarios) > REPLACING_SEEDS // 2


@pytest.mark.parametrize("members", [3, 5])
@pytest.mark.parametrize(
    ("fault", "gap_s", "terms"),
    [(LostLeader.kill, 3 * ELECTION_MS / 1000, 2), (LostLeader.stop, 0.1, 2), (LostLeader.break_streams, 0.1, 1)],
    ids=["killed", "stopped", "streams broken"],
)
def test_clients_of_other_servers_notice_nothing_of_a_lost_leader(
    fault: Callable[[LostLeader], None], gap_s: float, terms: int, members: int
) -> None:
    """The clients see only a pause during the election. Writes in flight get their normal replies, including errors."""
    scenario = LostLeader(1, fault, members)
    assert scenario.run().terms >= terms, "another server leads"
    assert set(scenario.connections) == {1}, "no client had to reconnect"
    assert {write.code for write in scenario.asked(Kind.SET)} == {OK}
    refused = scenario.asked(Kind.DELETE)
    assert {delete.code for delete in refused} == {NO_NODE}
    assert any(delete.called_s <= scenario.at_s < delete.returned_s for delete in refused), "some were in flight"
    assert scenario.longest_gap_s() <= gap_s


@pytest.mark.parametrize("goes_to_leader", [False, True])
def test_a_session_that_reconnects_in_time_does_not_expire_while_its_move_is_committed(goes_to_leader: bool) -> None:
    scenario = LateMove(1, goes_to_leader)
    scenario.run()
    assert scenario.has_kept_session


def test_servers_with_the_same_session_id_prefix_never_issue_the_same_id(monkeypatch: pytest.MonkeyPatch) -> None:
    """All servers start together and use the same first byte for session ids. A client fails on a duplicate id."""
    monkeypatch.setattr(write_path, "SERVER_ID_MAX", 0)
    scenario = BridgedScenario(1, faults_wanted=0)
    scenario.run()
    one_of_each = [life for life in scenario.history.sessions.values() if life.client.startswith("client of")]
    first_bytes = {life.session_id >> 56 for life in one_of_each}
    assert len(first_bytes) == 1 < len(one_of_each)


def test_servers_that_were_given_the_same_server_id_never_give_out_the_same_session_id() -> None:
    """All servers may share one configuration file and start together. The clients fail if they get an id twice."""
    scenario = BridgedScenario(1, faults_wanted=0)
    for server in scenario.servers:
        server.config = replace(server.config, server_id=7)
    scenario.run()
    assert {life.session_id >> 56 for life in scenario.history.sessions.values()} == {7}


def test_an_error_code_for_an_applied_write_is_caught() -> None:
    scenario = BridgedScenario(1, faults_wanted=0)
    scenario.run()
    stored = scenario.stored_values()
    for kind in (Kind.SET, Kind.MULTI, Kind.CREATE_SEQUENTIAL, Kind.CREATE_EPHEMERAL):
        write = next(one for one in scenario.history.acknowledged_writes() if one.kind is kind)
        with pytest.raises(Broken, match="was refused, and is applied"):
            check_refused(History([replace(write, code=SYSTEM_ERROR)]), stored)


def test_a_run_leaves_nothing_in_memory() -> None:
    """A memory leak would add up, because one process simulates thousands of seeds."""
    scenario = BridgedScenario(1)
    scenario.run()
    world = weakref.ref(scenario.world)
    del scenario
    gc.collect()
    assert world() is None


@pytest.mark.parametrize("name", CAUGHT_BY)
def test_a_planted_bug_is_caught(name: str) -> None:
    assert is_caught(PLANTED_IN_BRIDGES[name], lambda seed: BridgedScenario(seed).run(), CAUGHT_BY[name])
