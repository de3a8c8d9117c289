"""Under seeded faults, a standalone server loses no acknowledged write and keeps all session guarantees."""

from __future__ import annotations

import pytest

from tests.scale import scaled
from tests.simulation.harness.planted import is_caught
from tests.simulation.system.planted import PLANTED
from tests.simulation.system.scenario import Scenario

SEEDS_PER_CHUNK = 23
CHUNKS = scaled(12)
CAUGHT_BY = {
    "answer before the sync": 10,
    "apply before commit": 24,
    "event after the answer": 1,
    "ephemeral left behind": 1,
    "unsynced page trusted": 5,
    "sessions never expire": 7,
    "watch lost at reattach": 2,
    "child events lost": 1,
    "deletion events lost": 1,
    "persistent watches never fire": 1,
}
"""A seed that catches each planted bug."""


@pytest.mark.parametrize("chunk", range(CHUNKS))
def test_no_seed_violates_a_guarantee(chunk: int) -> None:
    """Each seed has four clients and some faults. A failure shows the trace and the command that replays it."""
    faults = 0
    for seed in range(1 + chunk * SEEDS_PER_CHUNK, 1 + (chunk + 1) * SEEDS_PER_CHUNK):
        faults += len(Scenario(seed).run().faults)
    assert faults > SEEDS_PER_CHUNK, "faults take effect"


def test_no_seed_violates_a_guarantee_when_every_request_waits_for_the_slicer(monkeypatch) -> None:
    monkeypatch.setattr("etcdcore.slicing.SLICE_S", 0.0)
    monkeypatch.setattr("zkbridge.server.connection.connection.STEP_COST", 1)
    monkeypatch.setattr("zkbridge.server.frontend.dispatcher.STEP_COST", 1)
    monkeypatch.setattr("zkbridge.server.ensemble.leader.SMALL_REQUEST_BYTES", 1)
    assert sum(len(Scenario(seed).run().faults) for seed in range(1, 1 + scaled(30))) > 0


def test_a_seed_replays_exactly() -> None:
    """Two runs of one seed have the same events at the same times."""
    first, second = Scenario(7).run(), Scenario(7).run()
    assert first == second
    assert Scenario(8).run().digest != first.digest


@pytest.mark.parametrize("name", CAUGHT_BY)
def test_a_planted_bug_is_caught(name: str) -> None:
    assert is_caught(PLANTED[name], lambda seed: Scenario(seed).run(), CAUGHT_BY[name])
