"""Downloads a snapshot of a running server. The file gets its final name only after it is verified and synced."""

import hashlib
import os
from pathlib import Path

from etcdcore.backup.snapshot_file import DIGEST_BYTES, SnapshotRefused, has_digest
from etcdcore.client.client import Client
from etcdcore.storage.file_ops import FILE_MODE, OsFileOps


async def save_snapshot(path: Path, client: Client) -> None:
    """Saves a snapshot to `path` and closes the client. Raises SnapshotRefused (bad digest), EtcdError and OSError."""
    part = path.with_name(path.name + ".part")
    async with client:
        try:
            part.unlink(missing_ok=True)  # A file that is left over would keep its mode.
            await _fetch(part, client)
            part.rename(path)
            OsFileOps().sync_directory(path.parent)
        finally:
            part.unlink(missing_ok=True)


async def _fetch(part: Path, client: Client) -> None:
    descriptor = os.open(part, os.O_WRONLY | os.O_CREAT | os.O_EXCL, FILE_MODE)
    with os.fdopen(descriptor, "wb") as file:
        digest = hashlib.sha256()
        # The stream ends with the digest of the preceding bytes, and no message is marked as the last, so the final
        # bytes are always held back from the hash.
        held = b""
        size = 0
        async for blob in client.maintenance.snapshot():
            file.write(blob)
            size += len(blob)
            held += blob
            digest.update(held[:-DIGEST_BYTES])
            held = held[-DIGEST_BYTES:]
        if not has_digest(size):
            raise SnapshotRefused(f"the download ended after {size} bytes without a SHA-256 checksum")
        if held != digest.digest():
            raise SnapshotRefused(f"expected sha256 {held.hex()}, got {digest.hexdigest()}")
        file.flush()
        os.fsync(file.fileno())
