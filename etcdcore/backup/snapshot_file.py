"""Opens and verifies etcd snapshot files.

A snapshot is a bbolt file. One that was downloaded from a server ends with a SHA-256 checksum. The file size shows
whether the checksum is present: bbolt pages are multiples of 512 bytes, and the checksum adds 32 bytes.
"""

import fcntl
import hashlib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO, Final

SECTOR_BYTES: Final = 512
DIGEST_BYTES: Final = 32
_CHUNK_BYTES: Final = 1 << 20


class SnapshotRefused(Exception):
    """The snapshot cannot be read or restored as requested. The message explains why."""


@contextmanager
def open_snapshot(path: Path) -> Iterator[BinaryIO]:
    """Opens the file with a shared lock, as bbolt does. Raises SnapshotRefused if a running etcd has locked it."""
    try:
        file = path.open("rb")
    except OSError as error:
        raise SnapshotRefused(f"cannot open {path}: {error.strerror}") from error
    with file:
        try:
            fcntl.flock(file.fileno(), fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise SnapshotRefused(f"{path} is in use by a running etcd: stop it, or save a snapshot of it") from error
        yield file


def has_digest(size: int) -> bool:
    return size % SECTOR_BYTES == DIGEST_BYTES


def check_digest(file: BinaryIO) -> None:
    """Raises SnapshotRefused if the SHA-256 at the end of the file is missing or wrong."""
    size = file.seek(0, 2)
    if not has_digest(size):
        raise SnapshotRefused("the snapshot has no checksum at its end; --skip-hash-check restores it unchecked")
    file.seek(0)
    digest = hashlib.sha256()
    left = size - DIGEST_BYTES
    while left:
        chunk = file.read(min(left, _CHUNK_BYTES))
        if not chunk:
            raise SnapshotRefused("the snapshot became shorter while it was read")
        digest.update(chunk)
        left -= len(chunk)
    expected = file.read(DIGEST_BYTES)
    if expected != digest.digest():
        raise SnapshotRefused(f"expected sha256 {expected.hex()}, got {digest.hexdigest()}")
