"""A file system for one server, which can stall, fill up and lose power.

It is ext4 on a file in memory, so a sync is fast but still matters: unsynced data is only in the page cache, and
`lose_power` discards it. After a plain kill -9 the kernel would still write that data.

    server -- ext4, its page cache and journal -- loop device -- file in memory
"""

from __future__ import annotations

import fcntl
import os
import struct
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Final

import psutil

from integration.durability.small_disk import fill
from integration.faults.network import run

IMAGES: Final = Path("/dev/shm")
PREFIX: Final = "zkfaults"
SIZE_MIB: Final = 640
"""The size of a disk: enough for two preallocated logs of etcd or ZooKeeper. Only written blocks take memory."""
_FREEZE: Final = 0xC0045877
_THAW: Final = 0xC0045878
_SHUT_DOWN: Final = 0x8004587D
_WITHOUT_FLUSH: Final = struct.pack("I", 2)


def remove_left_over() -> None:
    """Unmounts the disks that killed test runs left behind, and frees their memory."""
    for image in IMAGES.glob(f"{PREFIX}-*"):
        if psutil.pid_exists(int(image.name.split("-")[1])):
            continue
        for mount in psutil.disk_partitions(all=True):
            backing = Path("/sys/block", Path(mount.device).name, "loop", "backing_file")
            if backing.exists() and backing.read_text().strip() == str(image):
                run("umount", "--lazy", mount.mountpoint)
        image.unlink()


class Disk:
    """A file system that is mounted at `path` until `close`."""

    def __init__(self, path: Path, name: str) -> None:
        self.path: Final = path
        self._name: Final = f"{PREFIX}-{os.getpid()}-{name}"
        self._generation = 0
        self._ballast: Final = path / "ballast"
        self.is_stalled = False
        path.mkdir(parents=True)
        with open(self._image, "wb") as image:
            image.truncate(SIZE_MIB << 20)
        run("mkfs.ext4", "-q", "-F", "-m", "0", "-E", "lazy_itable_init=1,nodiscard", str(self._image))
        self._mount()

    @property
    def _image(self) -> Path:
        return IMAGES / f"{self._name}-{self._generation}"

    def _mount(self) -> None:
        run("mount", "-o", "loop,noatime", str(self._image), str(self.path))

    def _control(self, request: int, argument: bytes | int = 0) -> None:
        descriptor = os.open(self.path, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, request, argument)
        finally:
            os.close(descriptor)

    def sync(self) -> None:
        """Makes the current contents survive a power loss."""
        run("sync", "--file-system", str(self.path))

    def stall(self) -> None:
        """Blocks all writes and syncs until `resume`. Reads continue."""
        self._control(_FREEZE)
        self.is_stalled = True

    def resume(self) -> None:
        """Lets the writes and syncs continue that `stall` blocked."""
        if self.is_stalled:
            self._control(_THAW)
            self.is_stalled = False

    def fill(self) -> None:
        """Uses up all free space."""
        fill(self._ballast)

    def free(self) -> None:
        """Releases the space that `fill` took."""
        self._ballast.unlink(missing_ok=True)

    def lose_power(self, end_server: Callable[[], None]) -> None:
        """Discards all unsynced data, as a power failure would. The server must already be paused.

        `end_server` is called after the file system is shut down, because otherwise the kernel would flush the server's
        writes. Then a copy of the image is mounted. Mounting the original could reuse the old file system, if another
        mount namespace has kept it alive.
        """
        self._control(_SHUT_DOWN, _WITHOUT_FLUSH)
        end_server()
        run("umount", str(self.path))
        old = self._image
        self._generation += 1
        run("cp", "--sparse=auto", str(old), str(self._image))
        old.unlink()
        self._mount()

    def close(self) -> None:
        """Unmounts the disk and deletes its image."""
        self.resume()
        subprocess.run(["umount", "--lazy", str(self.path)], check=True)
        self._image.unlink()
