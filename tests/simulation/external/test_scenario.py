"""Under seeded faults, the clients of several servers on an external etcd see one consistent history."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.scale import scaled
from tests.simulation.external.scenario import ExternalScenario
from tests.simulation.harness.planted import is_caught, plant
from zkbridge.backend.external.interface import GuardedWrite
from zkbridge.backend.external.outbox import Outbox

SEEDS_PER_CHUNK = 12
CHUNKS = scaled(2)
CAUGHT_BY = 1
"""A seed that catches the planted bug."""


@pytest.mark.parametrize("chunk", range(CHUNKS))
def test_no_seed_violates_a_client_guarantee(chunk: int) -> None:
    faults = writes = 0
    for seed in range(1 + chunk * SEEDS_PER_CHUNK, 1 + (chunk + 1) * SEEDS_PER_CHUNK):
        summary = ExternalScenario(seed).run()
        faults += len(summary.faults)
        writes += summary.writes
    assert faults > SEEDS_PER_CHUNK, "faults take effect"
    assert writes > 100 * SEEDS_PER_CHUNK, "clients make progress"


@contextmanager
def _guards_forgotten() -> Iterator[None]:
    """Removes the etcd compares from every write, so a write takes effect even if the znodes it read have changed."""
    submit = Outbox.submit

    def careless(self: Outbox, write: GuardedWrite) -> None:
        write.guards.clear()
        submit(self, write)

    with plant(Outbox, "submit", careless):
        yield


def test_a_write_without_its_guards_is_caught() -> None:
    assert is_caught(_guards_forgotten, lambda seed: ExternalScenario(seed).run(), CAUGHT_BY)
