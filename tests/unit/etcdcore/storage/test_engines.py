"""Tests the engine interface on both the memory engine and LMDB, and LMDB's failures and recovery."""

import os
import resource
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from etcdcore.errors import EngineCommitFailed, EngineError, EngineFull
from etcdcore.mvcc.engine import KEY, LEASE, META, Engine
from etcdcore.storage.lmdb_engine import REWRITTEN_NAME, LmdbEngine
from etcdcore.storage.memory_engine import MemoryEngine
from etcdcore.storage.synced_state import SYNCED_FILE_NAME


@pytest.fixture(params=["memory", "lmdb"])
def engine(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Engine]:
    opened: Engine = MemoryEngine() if request.param == "memory" else LmdbEngine(str(tmp_path / "db"))
    yield opened
    opened.close()


def test_reads_see_the_open_batch(engine: Engine) -> None:
    engine.put(META, b"a", b"1")
    assert engine.get(META, b"a") == b"1"
    assert engine.scan(META, b"", b"") == [(b"a", b"1")]
    assert engine.get(META, b"b") is None


@pytest.mark.parametrize("step", ["get", "scan", "put", "delete", "append elsewhere", "commit"])
def test_appended_records_survive_any_following_operation(engine: Engine, step: str) -> None:
    engine.append(KEY, b"a", b"1")
    engine.append(KEY, b"b", b"1")
    if step == "get":
        assert engine.get(KEY, b"b") == b"1"
    elif step == "scan":
        assert engine.scan(KEY, b"b", b"") == [(b"b", b"1")]
    elif step == "put":
        engine.put(KEY, b"a", b"1")
    elif step == "delete":
        assert engine.delete(KEY, b"a")
        engine.put(KEY, b"a", b"1")
    elif step == "append elsewhere":
        engine.append(LEASE, b"c", b"1")
    else:
        engine.commit()
    engine.append(KEY, b"c", b"2" * 70_000)
    engine.append(KEY, b"d", b"3")
    engine.commit()
    engine.rollback()
    assert engine.scan(KEY, b"", b"") == [(b"a", b"1"), (b"b", b"1"), (b"c", b"2" * 70_000), (b"d", b"3")]


def test_tables_are_independent(engine: Engine) -> None:
    engine.put(META, b"a", b"1")
    assert engine.get(LEASE, b"a") is None
    assert engine.scan(LEASE, b"", b"") == []


def test_an_empty_value_is_stored(engine: Engine) -> None:
    engine.put(META, b"a", b"")
    assert engine.get(META, b"a") == b""


def test_a_put_replaces_the_value(engine: Engine) -> None:
    engine.put(META, b"a", b"1")
    engine.put(META, b"a", b"22")
    assert engine.scan(META, b"", b"") == [(b"a", b"22")]


def test_delete_returns_whether_the_key_existed(engine: Engine) -> None:
    engine.put(META, b"a", b"1")
    assert engine.delete(META, b"a")
    assert not engine.delete(META, b"a")
    assert engine.get(META, b"a") is None


@pytest.mark.parametrize(
    ("start", "end", "limit", "reverse", "found"),
    [
        (b"", b"", 0, False, "abcd"),
        (b"b", b"", 0, False, "bcd"),
        (b"b", b"d", 0, False, "bc"),
        (b"aa", b"cc", 0, False, "bc"),
        (b"", b"", 2, False, "ab"),
        (b"e", b"", 0, False, ""),
        (b"c", b"b", 0, False, ""),
        (b"", b"", 0, True, "dcba"),
        (b"b", b"d", 0, True, "cb"),
        (b"", b"cc", 1, True, "c"),
        (b"", b"z", 2, True, "dc"),
        (b"", b"a", 0, True, ""),
    ],
)
def test_scan_is_bounded_ordered_and_limited(
    engine: Engine, start: bytes, end: bytes, limit: int, reverse: bool, found: str
) -> None:
    for key in (b"a", b"b", b"c", b"d"):
        engine.append(KEY, key, key * 2)
    expected = [(letter.encode(), letter.encode() * 2) for letter in found]
    assert engine.scan(KEY, start, end, limit, reverse) == expected


def test_rollback_restores_the_last_commit(engine: Engine) -> None:
    engine.put(META, b"a", b"1")
    engine.put(META, b"b", b"1")
    engine.commit()
    engine.put(META, b"a", b"2")
    engine.delete(META, b"b")
    engine.append(KEY, b"k", b"v")
    engine.rollback()
    assert engine.scan(META, b"", b"") == [(b"a", b"1"), (b"b", b"1")]
    assert engine.get(KEY, b"k") is None


def test_a_view_is_isolated_from_later_commits(engine: Engine) -> None:
    engine.put(META, b"a", b"1")
    engine.put(LEASE, b"l", b"")
    engine.commit()
    engine.put(META, b"b", b"not committed")
    view = engine.open_view()
    engine.put(META, b"a", b"2")
    engine.delete(LEASE, b"l")
    engine.commit()
    with ThreadPoolExecutor(1) as thread:
        assert thread.submit(view.page, META, b"", 10, 1000).result() == [(b"a", b"1")]
        assert thread.submit(view.page, LEASE, b"", 10, 1000).result() == [(b"l", b"")]
    view.close()
    later = engine.open_view()
    assert later.page(META, b"", 10, 1000) == [(b"a", b"2"), (b"b", b"not committed")]
    later.close()


def test_a_view_is_read_in_pages_bounded_in_pairs_and_in_bytes(engine: Engine) -> None:
    for number in range(6):
        engine.put(KEY, b"%d" % number, b"x" * 10)
    engine.commit()
    view = engine.open_view()
    assert [key for key, _ in view.page(KEY, b"", 4, 1000)] == [b"0", b"1", b"2", b"3"]
    assert [key for key, _ in view.page(KEY, b"3\0", 4, 1000)] == [b"4", b"5"]
    assert [key for key, _ in view.page(KEY, b"", 4, 12)] == [b"0", b"1"]
    assert view.page(KEY, b"5\0", 4, 1000) == []


def test_reading_a_closed_view_raises_and_closing_the_engine_closes_its_views(engine: Engine) -> None:
    view = engine.open_view()
    left = engine.open_view()
    view.close()
    view.close()
    with pytest.raises(EngineError, match="closed"):
        view.page(KEY, b"", 1, 1)
    if isinstance(engine, LmdbEngine):
        engine.close()
        with pytest.raises(EngineError, match="closed"):
            left.page(KEY, b"", 1, 1)


def test_size_reports_allocated_and_used_bytes(engine: Engine) -> None:
    for number in range(100):
        engine.append(KEY, b"%03d" % number, b"x" * 1000)
    engine.commit()
    allocated, used = engine.size()
    assert allocated >= used >= 100_000


def test_a_failed_commit_leaves_the_memory_engine_at_its_last_commit() -> None:
    engine = MemoryEngine()
    engine.put(META, b"a", b"1")
    engine.commit()
    engine.put(META, b"a", b"2")
    engine.fail_next_commit = True
    with pytest.raises(EngineCommitFailed):
        engine.commit()
    assert engine.get(META, b"a") == b"1"
    engine.put(META, b"a", b"3")
    engine.commit()
    assert engine.get(META, b"a") == b"3"


def test_a_crash_of_the_memory_engine_loses_what_was_not_synced() -> None:
    engine = MemoryEngine()
    engine.put(META, b"a", b"1")
    engine.commit()
    engine.sync()
    engine.put(META, b"a", b"2")
    engine.commit()
    engine.put(META, b"b", b"3")
    engine.crash()
    assert engine.scan(META, b"", b"") == [(b"a", b"1")]


def small_engine(folder: Path) -> LmdbEngine:
    """Returns an LMDB engine with a map of 1 MiB and one committed record."""
    engine = LmdbEngine(str(folder), map_bytes=1 << 20)
    engine.append(KEY, b"0", b"kept")
    engine.commit()
    return engine


def test_a_full_map_is_a_typed_error_and_leaves_lmdb_usable_at_its_last_commit(tmp_path: Path) -> None:
    engine = small_engine(tmp_path)
    with pytest.raises(EngineFull):
        for number in range(1, 2000):
            engine.append(KEY, b"%05d" % number, b"x" * 1000)
    assert engine.scan(KEY, b"", b"") == [(b"0", b"kept")]
    engine.put(META, b"a", b"1")
    engine.commit()
    assert engine.get(META, b"a") == b"1"
    engine.close()


def test_a_commit_fails_if_a_read_hit_a_full_map_while_flushing_appends(tmp_path: Path) -> None:
    engine = small_engine(tmp_path)
    with pytest.raises(EngineFull):
        for number in range(1, 2000):
            engine.append(KEY, b"%05d" % number, b"x" * 1000)
            engine.get(META, b"a")
    engine.put(META, b"a", b"1")
    with pytest.raises(EngineCommitFailed):
        engine.commit()
    assert engine.get(META, b"a") is None
    engine.put(META, b"a", b"1")
    engine.commit()
    assert engine.scan(KEY, b"", b"") == [(b"0", b"kept")]
    engine.close()


def test_a_full_disk_at_commit_is_a_typed_error_and_leaves_lmdb_usable_at_its_last_commit(tmp_path: Path) -> None:
    """A file size limit simulates the full disk."""
    engine = LmdbEngine(str(tmp_path))
    engine.put(META, b"a", b"1")
    engine.commit()
    former = resource.getrlimit(resource.RLIMIT_FSIZE)
    for number in range(2000):
        engine.append(KEY, b"%05d" % number, b"x" * 1000)
    engine.put(META, b"a", b"2")
    resource.setrlimit(resource.RLIMIT_FSIZE, (200_000, former[1]))
    try:
        with pytest.raises(EngineCommitFailed):
            engine.commit()
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, former)
    assert engine.get(META, b"a") == b"1"
    assert engine.scan(KEY, b"", b"") == []
    engine.put(META, b"a", b"3")
    engine.commit()
    engine.sync()
    assert engine.get(META, b"a") == b"3"
    engine.close()


def test_lmdb_may_be_synced_from_another_thread_while_the_owner_commits(tmp_path: Path) -> None:
    engine = LmdbEngine(str(tmp_path))
    with ThreadPoolExecutor(1) as pool:
        for number in range(60):
            syncing = pool.submit(engine.sync)
            for _ in range(5):
                engine.append(KEY, b"%08d" % (number * 5 + _), b"x" * 100)
                engine.commit()
            syncing.result()
        # At least everything committed before the last sync began must be present.
    engine.close()
    again = LmdbEngine(str(tmp_path))
    stored = [key for key, _ in again.scan(KEY, b"", b"")]
    assert stored == [b"%08d" % number for number in range(len(stored))]
    assert len(stored) >= 295
    again.close()


ONE_KEY = """
import sys
from etcdcore.storage.lmdb_engine import REWRITTEN_NAME, LmdbEngine
engine = LmdbEngine(sys.argv[1])
engine.put(1, b"a", b"1")
engine.commit()
engine.sync()
engine.close()
"""


def test_lmdb_keeps_its_file_format_whatever_library_version_the_environment_selects(tmp_path: Path) -> None:
    # The binding reads the variable when it is imported.
    environment = {**os.environ, "LMDB_DEFAULT_LIB_VERSION": "1"}
    subprocess.run([sys.executable, "-c", ONE_KEY, str(tmp_path)], env=environment, check=True)
    again = LmdbEngine(str(tmp_path))
    assert again.get(META, b"a") == b"1"
    again.close()


@pytest.mark.parametrize("commits", [1, 2, 3, 20])
def test_lmdb_reverts_to_the_synced_state_at_every_open(tmp_path: Path, commits: int) -> None:
    """Every key has its synced value, however often it was overwritten since."""
    engine = LmdbEngine(str(tmp_path))
    for number in range(500):
        engine.put(META, b"%03d" % number, b"synced")
    engine.commit()
    engine.sync()
    for _ in range(commits):
        for number in range(500):
            engine.put(META, b"%03d" % number, b"later!")
        engine.append(KEY, b"%d" % _, b"")
        engine.commit()
    engine.close()
    engine = LmdbEngine(str(tmp_path))
    assert engine.restored
    assert {value for _, value in engine.scan(META, b"", b"")} == {b"synced"}
    assert len(engine.scan(META, b"", b"")) == 500
    assert engine.scan(KEY, b"", b"") == []
    engine.put(META, b"000", b"on")
    engine.commit()
    engine.sync()
    engine.close()
    engine = LmdbEngine(str(tmp_path))
    assert not engine.restored
    assert engine.get(META, b"000") == b"on"
    engine.close()


def test_a_rewritten_file_opens_without_a_synced_state(tmp_path: Path) -> None:
    engine = LmdbEngine(str(tmp_path / "db"))
    engine.put(META, b"a", b"1")
    engine.commit()
    engine.rewrite()
    engine.close()
    assert not (tmp_path / "db" / REWRITTEN_NAME / SYNCED_FILE_NAME).exists()
    copy = LmdbEngine(str(tmp_path / "db" / REWRITTEN_NAME))
    assert copy.get(META, b"a") == b"1"
    copy.close()


def _sizes_around_rewrite(engine: Engine, path: Path) -> tuple[int, int]:
    """Deletes nine tenths of 1,000 records, and returns the file size before and after a rewrite."""
    for number in range(1000):
        engine.put(META, b"%04d" % number, b"x" * 1000)
    engine.commit()
    for number in range(900):
        engine.delete(META, b"%04d" % number)
    engine.commit()
    before = engine.size()[0]
    engine.rewrite()
    engine.swap()
    return before, engine.size()[0]


def test_a_rewrite_keeps_committed_data_and_frees_space(tmp_path: Path) -> None:
    engine = LmdbEngine(str(tmp_path))
    before, after = _sizes_around_rewrite(engine, tmp_path)
    assert after < before // 3
    assert [key for key, _ in engine.scan(META, b"", b"")] == [b"%04d" % number for number in range(900, 1000)]
    engine.put(META, b"new", b"1")
    engine.commit()
    engine.rollback()
    assert engine.get(META, b"new") == b"1"
    engine.close()
    engine = LmdbEngine(str(tmp_path))
    assert len(engine.scan(META, b"0", b"1")) == 100
    assert engine.restored and engine.get(META, b"new") is None
    engine.close()


def test_a_machine_crash_between_the_steps_of_a_swap_loses_nothing(tmp_path: Path) -> None:
    """The crash comes after the synced-state file is removed and before the new data file is renamed.

    The old data file must still be usable then.
    """
    engine = LmdbEngine(str(tmp_path))
    engine.put(META, b"a", b"1")
    engine.commit()
    engine.rewrite()
    engine.sync()
    engine.close()
    (tmp_path / SYNCED_FILE_NAME).unlink()
    again = LmdbEngine(str(tmp_path))
    assert again.get(META, b"a") == b"1"
    again.rewrite()
    again.swap()
    assert again.get(META, b"a") == b"1"
    again.close()


def test_an_lmdb_engine_reports_an_open_view(engine: Engine) -> None:
    view = engine.open_view()
    assert engine.has_open_view == isinstance(engine, LmdbEngine), "a view of memory is a copy"
    view.close()
    assert not engine.has_open_view
    engine.rewrite()
    engine.swap()


def test_a_rewrite_that_cannot_be_written_is_a_typed_error(tmp_path: Path) -> None:
    engine = LmdbEngine(str(tmp_path))
    (tmp_path / "rewritten").write_bytes(b"")
    with pytest.raises(EngineError):
        engine.rewrite()
    engine.put(META, b"a", b"1")
    engine.commit()
    engine.close()


def test_a_successor_becomes_visible_when_finished_and_replaces_the_engine(engine: Engine) -> None:
    engine.put(META, b"a", b"old")
    engine.commit()
    assert engine.open_successor() is None
    with ThreadPoolExecutor(2) as threads:
        incoming = threads.submit(engine.open_incoming).result()
        threads.submit(incoming.append, META, [(b"a", b"new"), (b"b", b"")]).result()
        engine.put(META, b"c", b"old")
        engine.commit()
        assert engine.open_successor() is None
        threads.submit(incoming.append, META, [(b"c", b"new")]).result()
        threads.submit(incoming.append, KEY, [(b"k", b"v" * 5000)]).result()
        threads.submit(incoming.finish).result()
    successor = engine.open_successor()
    assert successor is not None
    assert engine.get(META, b"a") == b"old"
    engine.replace_with(successor)
    assert successor.scan(META, b"", b"") == [(b"a", b"new"), (b"b", b""), (b"c", b"new")]
    assert successor.get(KEY, b"k") == b"v" * 5000
    successor.put(META, b"a", b"later")
    successor.commit()
    # A second replacement must share no state with the engine that it replaces.
    successor.open_incoming().finish()
    second = successor.open_successor()
    assert second is not None
    second.rollback()
    assert successor.get(META, b"a") == b"later"
    successor.replace_with(second)
    assert second.scan(META, b"", b"") == []
    second.remove_leftovers()
    second.close()


def test_an_unfinished_successor_and_a_replaced_engine_leave_no_files(tmp_path: Path) -> None:
    engine = LmdbEngine(str(tmp_path))
    engine.put(META, b"a", b"1")
    engine.commit()
    incoming = engine.open_incoming()
    incoming.append(META, [(b"a", b"2")])
    incoming.close()
    assert engine.open_successor() is None
    engine.open_incoming().finish()
    successor = engine.open_successor()
    assert successor is not None
    engine.replace_with(successor)
    successor.remove_leftovers()
    assert sorted(path.name for path in tmp_path.rglob("*.*")) == ["data.mdb", "lock.mdb", "synced.meta"]
    successor.close()
