"""Tests random writes and session closes by clients of two servers on a few znodes, while etcd responses get lost."""

from pathlib import Path

import pytest

from tests.scale import scaled
from tests.simulation.external.clients import (
    COUNTED,
    WRITES,
    start_two_bridges,
)
from tests.simulation.external.world import ExternalWorld, run_shared

SEEDS = range(scaled(20))


@pytest.mark.parametrize("loses_answers", [False, True])
@pytest.mark.parametrize("seed", SEEDS)
def test_every_write_is_answered_and_takes_effect_once(tmp_path: Path, seed: int, loses_answers: bool) -> None:
    async def script(world: ExternalWorld) -> None:
        clients = await start_two_bridges(world, tmp_path)
        for _ in range(WRITES):
            clients.write()
            for _ in range(world.random.randrange(4)):
                world.step()
            if loses_answers and world.random.random() < 0.05:
                world.random.choice(world.backends).lose_answer()
            clients.read()
        world.settle()
        clients.read()
        world.settle()
        assert clients.all_answered()
        version = world.bridges[0].replica.znodes[COUNTED].version
        assert clients.done <= version <= clients.done + clients.unknown
        assert clients.done > 0
        assert not any(backend.reload_count for backend in world.backends)

    run_shared(script, seed)
