"""A sync fails, the server restarts without a reboot and accepts more writes, and then the power fails."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from etcdcore.storage.errors import WalCorrupted
from tests.scale import scaled
from tests.simulation.harness.disk import SimFileOps
from tests.simulation.system.planted import cached_commits_trusted, cached_log_tail_trusted
from tests.simulation.system.scenario import Scenario

SEEDS = range(1, 1 + scaled(10))


class FailedSync(Scenario):
    """A scenario in which a disk sync fails.

    With `is_seen`, the server gets the error and exits. Otherwise the server is killed first, and the kernel's
    background flush fails without any process noticing.
    """

    def __init__(self, seed: int, is_seen: bool, checkpoint_interval_s: float) -> None:
        super().__init__(seed, faults_wanted=0)
        self._is_seen = is_seen
        self.machine.checkpoint_interval_s = checkpoint_interval_s

    def _load(self) -> None:
        world, machine = self.world, self.machine
        self._is_loading = True
        for _ in range(3):
            world.run_for(0.3)
            self._fail_sync()
            self.keep_running()
            world.run_for(0.5)
        machine.end(is_power_lost=True)
        machine.start()
        world.run_for(0.3)
        self._is_loading = False

    def _fail_sync(self) -> None:
        world, machine, disk = self.world, self.machine, self.machine.disk
        if self._is_seen:
            disk.is_failing = True
            world.run_until(lambda: machine.running().outcome is not None, 30, "the server ends")
            disk.is_failing = False
        else:
            world.run_until(lambda: any(file.in_flight for file in disk.files.values()), 30, "a write is in flight")
            machine.end()
            disk.fail_write_back()


@pytest.mark.parametrize("checkpoint_interval_s", [0.2, 60])
@pytest.mark.parametrize("is_seen", [True, False])
@pytest.mark.parametrize("seed", SEEDS)
def test_no_acknowledged_write_is_lost(seed: int, is_seen: bool, checkpoint_interval_s: float) -> None:
    assert FailedSync(seed, is_seen, checkpoint_interval_s).run().writes > 50


@pytest.mark.parametrize("seed", SEEDS)
def test_no_acknowledged_write_is_lost_where_the_kernel_evicts_nothing(seed: int) -> None:
    with patch.object(SimFileOps, "drop_cache", lambda self, descriptor: None):
        assert FailedSync(seed, True, 60).run().writes > 50


def test_a_start_that_trusts_the_cached_tail_of_the_log_is_caught() -> None:
    with cached_log_tail_trusted(), pytest.raises(WalCorrupted):
        for seed in range(1, 30):
            FailedSync(seed, True, 60).run()


def test_a_start_that_trusts_the_cached_commits_of_the_engine_is_caught() -> None:
    with cached_commits_trusted(), pytest.raises(AssertionError, match="pages that were never written"):
        FailedSync(1, False, 0.2).run()
