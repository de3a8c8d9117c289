"""Flushes a file's dirty pages gradually, ahead of a sync that would write them all at once.

Syncing a hundred megabytes keeps the disk busy for tens of milliseconds, and a concurrent WAL write waits for all of
it. This module writes one piece at a time and then pauses for as long as the piece took, so a WAL write waits for one
piece at most. It makes nothing durable: the caller still has to sync. Source: sync_file_range(2).
"""

import ctypes
import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

PIECE_BYTES: Final = 1 << 20
_WAIT_BEFORE: Final = 1
_WRITE: Final = 2
_WAIT_BEFORE_WRITE_AND_WAIT_AFTER: Final = 7
_CLEAN_S: Final = 0.0001
"""A time threshold. If a piece of a file is flushed faster than this, it had no dirty pages and no pause follows."""
_PAUSE_S_MAX: Final = 0.02

WriteRange = Callable[[int, int, int, int], int]
"""The signature of sync_file_range: descriptor, offset, length and flags. It returns 0, or -1 with errno set."""


def find_write_range() -> WriteRange | None:
    """Returns libc's sync_file_range, or None if the platform lacks it. Files are then flushed only by fsync."""
    function = getattr(ctypes.CDLL(None, use_errno=True), "sync_file_range", None)
    if function is not None:
        function.argtypes = (ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint)
    return function


_WRITE_RANGE: Final = find_write_range()


def write_back(path: Path, write_range: WriteRange | None = _WRITE_RANGE) -> None:
    """Writes the file's dirty pages to the disk piece by piece, pausing in between. Raises OSError."""
    if write_range is None:
        return
    with path.open("rb") as file:
        descriptor = file.fileno()
        for offset in range(0, os.fstat(descriptor).st_size, PIECE_BYTES):
            began_s = time.perf_counter()
            _check(write_range(descriptor, offset, PIECE_BYTES, _WAIT_BEFORE_WRITE_AND_WAIT_AFTER), path)
            taken_s = time.perf_counter() - began_s
            if taken_s > _CLEAN_S:
                time.sleep(min(taken_s, _PAUSE_S_MAX))


def start_write_back(path: Path, write_range: WriteRange | None = _WRITE_RANGE) -> None:
    """Starts writing the file's dirty pages to the disk, without waiting for the result. Raises OSError."""
    if write_range is not None:
        with path.open("rb") as file:
            _check(write_range(file.fileno(), 0, 0, _WRITE), path)  # A length of 0 means the whole file.


def check_write_back(descriptor: int, write_range: WriteRange | None = _WRITE_RANGE) -> None:
    """Raises OSError if a write-back of the file has failed since the descriptor was opened. Starts no writes."""
    if write_range is not None:
        _check(write_range(descriptor, 0, 0, _WAIT_BEFORE), f"descriptor {descriptor}")


def _check(result: int, path: Path | str) -> None:
    if result:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), str(path))
