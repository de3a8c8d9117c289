"""After a bit flips in the synced part of the log, the server refuses to start and loses nothing."""

from __future__ import annotations

import pytest

from etcdcore.storage.errors import WalCorrupted
from tests.scale import scaled
from tests.simulation.system.scenario import Scenario


class DamagedLog(Scenario):
    """After the load, kills the server, damages its log, expects the start to fail, and repairs the log."""

    refusal: WalCorrupted | None = None

    def _load(self) -> None:
        super()._load()
        self.keep_running()
        self.machine.end()
        disk, rng = self.machine.disk, self.world.rng
        written = {path: len(file.synced.rstrip(b"\0")) for path, file in disk.files.items() if path.suffix == ".wal"}
        path = max(written, key=lambda path: written[path])
        # Damage at the very end would be taken for a torn write that was never acknowledged.
        offset, bit = rng.randrange(written[path] // 2), rng.randrange(8)
        disk.flip_bit(path, offset, bit)
        with pytest.raises(WalCorrupted) as refused:
            self.machine.start()
        self.refusal = refused.value
        assert self.refusal.path == path
        disk.flip_bit(path, offset, bit)


@pytest.mark.parametrize("seed", range(1, 1 + scaled(5)))
def test_a_flipped_bit_in_the_log_prevents_the_start_and_nothing_is_lost_after_its_repair(seed: int) -> None:
    scenario = DamagedLog(seed, faults_wanted=0)
    assert scenario.run().writes > 100
    assert scenario.refusal is not None
