"""Tests a process crash or a power failure at each step of replacing one LMDB database with a new one."""

from pathlib import Path

import pytest

from etcdcore.errors import EngineSwapFailed
from etcdcore.mvcc.engine import META
from etcdcore.storage.lmdb_engine import LmdbEngine
from tests.unit.etcdcore.storage.fakes import CrashingFileOps

STEPS = 8


def _finished(path: Path, ops: CrashingFileOps) -> LmdbEngine:
    """Returns an engine with the value `old`. Its replacement, with the value `new`, is written but not yet in use."""
    engine = LmdbEngine(str(path), file_ops=ops)
    engine.put(META, b"a", b"old")
    engine.commit()
    engine.sync()
    incoming = engine.open_incoming()
    incoming.append(META, [(b"a", b"new")])
    incoming.finish()
    return engine


@pytest.mark.parametrize("power_fails", [False, True])
@pytest.mark.parametrize("steps", range(STEPS + 1))
def test_after_a_crash_the_successor_is_installed_or_can_still_be_installed(
    tmp_path: Path, steps: int, power_fails: bool
) -> None:
    ops = CrashingFileOps()
    engine = _finished(tmp_path, ops)
    successor = engine.open_successor()
    assert isinstance(successor, LmdbEngine)
    ops.crash_after(steps)
    if steps < STEPS:
        with pytest.raises(EngineSwapFailed):
            engine.replace_with(successor)
    else:
        engine.replace_with(successor)
    successor.close()
    ops.restart(power_fails)

    again = LmdbEngine(str(tmp_path), file_ops=ops)
    found = again.open_successor()
    if found is not None:
        assert again.get(META, b"a") in (b"old", None)
        again.replace_with(found)
        assert isinstance(found, LmdbEngine)
        again = found
    assert again.get(META, b"a") == b"new"
    again.remove_leftovers()
    again.close()


def test_a_crash_before_finish_leaves_the_engine_unchanged(tmp_path: Path) -> None:
    ops = CrashingFileOps()
    engine = LmdbEngine(str(tmp_path), file_ops=ops)
    engine.put(META, b"a", b"old")
    engine.commit()
    engine.sync()
    incoming = engine.open_incoming()
    incoming.append(META, [(b"a", b"new")])
    engine.close()
    incoming.close()
    ops.restart(True)
    again = LmdbEngine(str(tmp_path), file_ops=ops)
    assert again.open_successor() is None
    assert again.get(META, b"a") == b"old"
    again.close()
