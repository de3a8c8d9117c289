"""Under seeded faults, members keep one log and one state, and etcd clients see a linearizable history."""

from __future__ import annotations

import pytest

from tests.scale import scaled
from tests.simulation.ensemble.planted import PLANTED
from tests.simulation.ensemble.scenario import Scenario
from tests.simulation.ensemble.variants.far_behind import FarBehind, FullLeader
from tests.simulation.ensemble.variants.replaced import ReplacingScenario
from tests.simulation.harness.planted import is_caught

SEEDS_PER_CHUNK = 10
CHUNKS = scaled(14)
FAR_BEHIND_SEEDS = scaled(7, minimum=7)
CAUGHT_BY = {
    "vote before its sync": 2,
    "stale read served": 1,
    "forwarded write applied twice": 3,
    "snapshot without its last revision": 1,
    "undecided write refused": 4,
}
"""A seed that catches each planted bug."""


@pytest.mark.parametrize("chunk", range(CHUNKS))
def test_no_seed_violates_a_guarantee(chunk: int) -> None:
    summaries = [Scenario(seed).run() for seed in range(1 + chunk * SEEDS_PER_CHUNK, 1 + (chunk + 1) * SEEDS_PER_CHUNK)]
    assert sum(len(summary.faults) for summary in summaries) > 2 * len(summaries), "faults take effect"
    assert sum(summary.writes for summary in summaries) > 100 * len(summaries), "clients make progress"
    assert sum(summary.snapshots for summary in summaries) > 0, "members fall far behind"


def test_members_that_die_while_receiving_a_snapshot_catch_up() -> None:
    runs = [FarBehind(seed) for seed in range(1, 1 + FAR_BEHIND_SEEDS)]
    snapshots = sum(run.run().snapshots for run in runs)
    assert snapshots > len(runs)
    assert [stage for run in runs for stage in run.hits], "some members die during a transfer"


def test_a_seed_replays_exactly() -> None:
    first, second = Scenario(7).run(), Scenario(7).run()
    assert first == second
    assert Scenario(8).run().digest != first.digest


@pytest.mark.parametrize("name", CAUGHT_BY)
def test_a_planted_bug_is_caught(name: str) -> None:
    assert is_caught(PLANTED[name], lambda seed: Scenario(seed).run(), CAUGHT_BY[name])


def test_members_are_replaced_under_load() -> None:
    """A new member starts with an empty disk and knows only the cluster's membership."""
    scenarios = [ReplacingScenario(seed) for seed in range(1, 1 + scaled(8, minimum=2))]
    assert sum(scenario.run().snapshots for scenario in scenarios) > 0
    assert sum(scenario.replaced_count for scenario in scenarios) > len(scenarios) // 2


def test_a_leader_whose_disk_is_full_transfers_the_leadership() -> None:
    noticed_count = 0
    for seed in range(1, 6):
        scenario = FullLeader(seed)
        scenario.run()
        if scenario.has_noticed:
            noticed_count += 1
            assert scenario.successor not in (None, scenario.full), f"seed {seed}: it is still the leader"
    assert noticed_count >= 3
