"""Tests the C library that writes the WAL without holding the GIL, on real files."""

import asyncio
import errno
import os
import signal
import threading
from pathlib import Path

import pytest

from etcdcore.storage.errors import WalWriteFailed
from etcdcore.storage.file_ops import OsFileOps
from etcdcore.storage.gil_free_writes import GilFreeWrites, WriteLibrary, load_library
from etcdcore.storage.wal import Wal
from etcdcore.storage.wal_writer import WalEvent, WalWriter
from etcdcore.types import LogIndex
from integration.peers import requirements
from tests.unit.etcdcore.storage.fakes import entry
from zkbridge.packaging.compile_hook import build_library
from zkbridge.packaging.wheels import ROOT

ANSWER_TIMEOUT_S = 60.0


@pytest.fixture
def library(tmp_path: Path) -> WriteLibrary:
    """The library, compiled as the build hook compiles it."""
    requirements.require_program("gcc", "gcc")
    loaded = load_library(build_library(ROOT, tmp_path))
    assert loaded is not None
    return loaded


def serve_one(library: WriteLibrary, descriptor: int, data: bytes, offset: int) -> int:
    """Performs one write through the library, and returns 0 or its errno."""
    writes = GilFreeWrites(library)
    try:
        writes.begin(descriptor, data, offset)
        writes.interrupt()
        error_number = writes.serve(None)
        if not error_number:
            assert writes.take_result() >= 0.0
        return error_number
    finally:
        writes.close()


def test_data_is_written_at_its_offset(library: WriteLibrary, tmp_path: Path) -> None:
    path = tmp_path / "file"
    path.write_bytes(b"." * 10)
    descriptor = os.open(path, os.O_RDWR)
    assert serve_one(library, descriptor, b"a\0b", 4) == 0
    os.close(descriptor)
    assert path.read_bytes() == b"....a\0b..."


def test_a_failed_write_returns_its_errno(library: WriteLibrary) -> None:
    for path, flags, expected in (("/dev/full", os.O_WRONLY, errno.ENOSPC), ("/dev/zero", os.O_RDONLY, errno.EBADF)):
        descriptor = os.open(path, flags)
        assert serve_one(library, descriptor, b"a", 0) == expected
        os.close(descriptor)


def test_serve_returns_after_its_timeout(library: WriteLibrary) -> None:
    writes = GilFreeWrites(library)
    assert writes.serve(0.001) == 0
    writes.close()


def test_a_signal_does_not_make_the_thread_wait_for_ever(library: WriteLibrary) -> None:
    """The WAL thread's wait must return even after a signal, so that the thread can retry a write after a full disk."""
    writes = GilFreeWrites(library)
    returned, may_end = threading.Event(), threading.Event()

    def serve() -> None:
        writes.serve(10 * ANSWER_TIMEOUT_S)
        returned.set()
        may_end.wait()  # A thread that has ended must not be sent a signal.

    thread = threading.Thread(target=serve)
    before = signal.signal(signal.SIGUSR1, lambda number, frame: None)
    thread.start()
    assert thread.ident is not None
    try:
        for _ in range(int(100 * ANSWER_TIMEOUT_S)):
            signal.pthread_kill(thread.ident, signal.SIGUSR1)
            if returned.wait(0.01):
                break
        assert returned.is_set()
    finally:
        writes.interrupt()
        may_end.set()
        thread.join()
        signal.signal(signal.SIGUSR1, before)
        writes.close()


class _Files(OsFileOps):
    """Real file operations that use the C library, whether or not the Python modules are compiled."""

    def __init__(self, library: WriteLibrary) -> None:
        super().__init__()
        self._library = library
        self.python_writes = 0

    def gil_free_writes(self) -> GilFreeWrites:
        return GilFreeWrites(self._library)

    def write_synced(self, descriptor: int, data: bytes, offset: int) -> None:
        self.python_writes += threading.current_thread().name == "wal_writer"
        super().write_synced(descriptor, data, offset)


def test_a_log_written_by_the_library_is_read_back(library: WriteLibrary, tmp_path: Path) -> None:
    files = _Files(library)
    count = 400

    async def main() -> None:
        durable: list[int] = []
        notified = asyncio.Event()

        def on_durable(token: int) -> None:
            durable.append(token)
            notified.set()

        wal = Wal.create(tmp_path / "wal", b"metadata", 65536, files)
        writer = WalWriter(wal, asyncio.get_running_loop(), on_durable, lambda failure: None)
        async with asyncio.timeout(ANSWER_TIMEOUT_S):
            for index in range(1, count + 1):
                writer.append([entry(index, data=bytes(1000))], None, True, index)
                while index % 10 == 0 and durable[-1:] != [index]:
                    notified.clear()
                    await notified.wait()
        await writer.close()
        assert durable == sorted(set(durable))

    asyncio.run(main())
    assert [each.index for each in Wal.open(tmp_path / "wal", LogIndex(0), 65536)[1].entries] == [*range(1, count + 1)]
    # Python writes only the start of each segment and the end of the previous one.
    assert files.python_writes <= 2 * len(list((tmp_path / "wal").glob("*.wal")))


def make_read_only(path: Path) -> None:
    """Replaces this process's descriptor of the file with a read-only one."""
    in_use = next(int(link.name) for link in Path("/proc/self/fd").iterdir() if os.path.realpath(link) == str(path))
    read_only = os.open(path, os.O_RDONLY)
    os.dup2(read_only, in_use)
    os.close(read_only)


def test_a_failed_write_ends_the_log(library: WriteLibrary, tmp_path: Path) -> None:
    async def main() -> None:
        failures: list[WalEvent] = []
        notified = asyncio.Event()

        def on_failure(failure: WalEvent) -> None:
            failures.append(failure)
            notified.set()

        wal = Wal.create(tmp_path / "wal", b"metadata", 65536, _Files(library))
        writer = WalWriter(wal, asyncio.get_running_loop(), lambda token: None, on_failure)
        make_read_only(wal.files.path)
        writer.append([entry(1)], None, True, 1)
        async with asyncio.timeout(ANSWER_TIMEOUT_S):
            await notified.wait()
        assert [type(failure) for failure in failures] == [WalWriteFailed]
        assert os.strerror(errno.EBADF) in str(failures[0])
        with pytest.raises(WalWriteFailed):
            writer.append([entry(2)], None, True, 2)
        await writer.close()

    asyncio.run(main())
