"""Small file systems that a test can fill up. Mounting them needs root."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from integration.peers.requirements import refuse


@contextmanager
def mounted(path: Path, size_mib: int) -> Iterator[Path]:
    """Mounts a tmpfs at `path`. If that is impossible, the test is skipped, or fails in CI."""
    path.mkdir(parents=True)
    mount = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", f"size={size_mib}m", "tmpfs", str(path)], capture_output=True, text=True
    )
    if mount.returncode != 0:
        refuse(f"a tmpfs cannot be mounted here: {mount.stderr.strip()}")
    try:
        yield path
    finally:
        subprocess.run(["umount", "--lazy", str(path)], check=True)


class ThinDisk:
    """An ext4 file system on a sparse image, which imitates a thin-provisioned volume. Mounted at `path` until `close`.

    The image is stored on another file system, the pool. While the pool is full, ext4 still reports free blocks, but a
    write-back into such a block fails. The journal and the metadata tables are preallocated, so ext4 itself keeps
    working.
    """

    def __init__(self, pool: Path, path: Path, size_mib: int) -> None:
        """`pool` is an empty file system that will hold the disk's image. It must be larger than `size_mib`."""
        self.path = path
        self._pool = pool
        self._image = pool / "image"
        path.mkdir()
        _run("fallocate", "-l", f"{size_mib}M", self._image)
        _run("mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0,nodiscard", self._image)
        _run("fallocate", "-l", f"{size_mib}M", self._image)
        self._mount()
        _run("fstrim", path)

    def _mount(self) -> None:
        _run("mount", "-o", "loop,noatime", self._image, self.path)

    def fill_pool(self) -> None:
        fill(self._pool / "ballast")

    def free_pool(self) -> None:
        (self._pool / "ballast").unlink()

    def remount(self) -> None:
        """Mounts the disk again, which empties its page cache.

        A copy of the image is mounted, because another mount namespace may keep the old file system alive.
        """
        # The status is ignored because `sync` reports earlier failed write-backs.
        subprocess.run(["sync", "--file-system", self.path], check=False, capture_output=True)
        _run("umount", self.path)
        copy = self._image.with_name(self._image.name + "+")
        _run("cp", "--sparse=always", self._image, copy)
        self._image.unlink()
        self._image = copy
        self._mount()

    def close(self) -> None:
        _run("umount", "--lazy", self.path)


def _run(*command: str | Path) -> None:
    subprocess.run(command, check=True)


def fill(ballast: Path) -> None:
    """Grows `ballast` until its file system is full, even while other processes write."""
    with ballast.open("ab", buffering=0) as file:
        for piece in (bytes(1 << 20), bytes(1 << 12)):
            with contextlib.suppress(OSError):
                while file.write(piece):
                    continue
