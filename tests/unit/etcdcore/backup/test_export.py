"""Tests exporting a consistent snapshot of the storage engine as a bbolt file."""

import io
from pathlib import Path
from threading import Event, Thread
from typing import Any, BinaryIO, cast

import pytest

from etcdcore.backup.export import Export, ExportCancelled, ExportFailed
from etcdcore.backup.schema import CONSISTENT_INDEX, encode_number
from etcdcore.bbolt.reader import Database, FileSource
from etcdcore.errors import EngineError
from etcdcore.mvcc.engine import KEY, LEASE, META, TABLE_NAMES, EngineView
from etcdcore.raft.messages import ConfState
from etcdcore.storage.memory_engine import MemoryEngine
from etcdcore.types import MemberId

WAIT_TIMEOUT_S = 60.0


def engine_with(count: int) -> MemoryEngine:
    engine = MemoryEngine()
    for number in range(count):
        engine.append(KEY, b"%08d" % number, b"v" * (number % 300))
    engine.put(META, b"scheduledCompactRev", b"s")
    engine.put(META, CONSISTENT_INDEX, encode_number(3))
    engine.put(META, b"something of our own", b"x")
    engine.put(LEASE, b"l" * 8, b"lease")
    engine.commit()
    return engine


def export_to(file: BinaryIO, view: EngineView, reserve_bytes: int = 0) -> Export:
    return Export(view, 7, 2, ConfState((MemberId(9),)), file, reserve_bytes)


def test_a_file_holds_every_bucket_of_etcd_and_the_index_of_the_view(tmp_path: Path) -> None:
    with (tmp_path / "db").open("w+b") as file:
        size = export_to(file, engine_with(1000).open_view()).run()
        assert size == file.seek(0, 2)
        database = Database(FileSource(file))
        database.check()
        buckets = {name: dict(bucket.pairs()) for name, bucket in database.root.buckets()}
    assert set(buckets) == set(TABLE_NAMES)
    assert len(buckets[b"key"]) == 1000
    assert buckets[b"lease"] == {b"l" * 8: b"lease"}
    assert buckets[b"cluster"] == {b"clusterVersion": b"3.6.0"}
    assert buckets[b"meta"] == {
        b"consistent_index": encode_number(7),
        b"term": encode_number(2),
        b"confState": b'{"voters":[9],"auto_leave":false}',
        b"storageVersion": b"3.6.0",
        b"scheduledCompactRev": b"s",
    }


def test_writes_after_the_view_was_opened_are_not_exported(tmp_path: Path) -> None:
    engine = engine_with(3)
    view = engine.open_view()
    engine.append(KEY, b"z", b"later")
    engine.commit()
    with (tmp_path / "db").open("w+b") as file:
        export_to(file, view).run()
        keys = dict(Database(FileSource(file)).root.buckets())[b"key"]
        assert [key for key, _ in keys.pairs()] == [b"%08d" % number for number in range(3)]


def test_a_cancelled_export_ends(tmp_path: Path) -> None:
    with (tmp_path / "db").open("w+b") as file:
        export = export_to(file, engine_with(100).open_view())
        export.cancel()
        with pytest.raises(ExportCancelled):
            export.run()


class _HeldFile(io.FileIO):
    """A file whose writes block until the test releases them, which keeps the export running."""

    def __init__(self, path: Path) -> None:
        super().__init__(str(path), "w+")
        self.is_written = Event()
        self.released = Event()

    def write(self, data: Any) -> int:
        self.is_written.set()
        assert self.released.wait(WAIT_TIMEOUT_S)
        return super().write(data) or 0


def test_closing_the_view_stops_a_running_export(tmp_path: Path) -> None:
    view = engine_with(1000).open_view()
    errors: list[BaseException] = []

    def run(export: Export) -> None:
        try:
            export.run()
        except EngineError as error:
            errors.append(error)

    with _HeldFile(tmp_path / "db") as file:
        thread = Thread(target=run, args=(export_to(cast(BinaryIO, file), view),))
        thread.start()
        assert file.is_written.wait(WAIT_TIMEOUT_S)
        view.close()
        file.released.set()
        thread.join(WAIT_TIMEOUT_S)
        assert not thread.is_alive()
    assert len(errors) == 1


def test_an_export_does_not_use_the_disk_space_reserved_for_the_log(tmp_path: Path) -> None:
    with (tmp_path / "db").open("w+b") as file, pytest.raises(ExportFailed, match="log may need"):
        export_to(file, engine_with(3).open_view(), 1 << 60).run()


class _FullFile(io.FileIO):
    """A file on a full disk: every write fails with ENOSPC."""

    def write(self, data: object) -> int:
        raise OSError(28, "No space left on device")


def test_a_full_disk_raises_export_failed(tmp_path: Path) -> None:
    with _FullFile(str(tmp_path / "db"), "w+") as file, pytest.raises(ExportFailed, match="No space left"):
        export_to(cast(BinaryIO, file), engine_with(3).open_view()).run()
