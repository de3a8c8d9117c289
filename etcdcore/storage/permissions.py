"""Sets file modes so that only the owning user can access the stored data.

An existing data directory keeps its mode, because the directory may be a mount point or shared with other programs. The
store's data is in the subdirectory `member`, which no other program uses.
"""

import errno
import os
import stat
from pathlib import Path

from etcdcore.storage.file_ops import DIRECTORY_MODE, FileOps, OsFileOps


def make_private_directory(path: Path, file_ops: FileOps | None = None) -> None:
    """Creates the directory and its missing parents, durably and with mode 0700. Raises OSError."""
    if path.is_dir():
        return
    ops = OsFileOps() if file_ops is None else file_ops
    if not path.parent.exists():
        make_private_directory(path.parent, ops)
    path.mkdir(mode=DIRECTORY_MODE, exist_ok=True)
    ops.sync_directory(path.parent)


def restrict_to_owner(directory: Path) -> None:
    """Recursively removes the permissions of group and others from the directory. Raises OSError.

    The group keeps its access if the directory is group-writable and has the setgid bit. Kubernetes sets both for an
    `fsGroup`, and a pod that is given another user id reaches its data through that group.
    """
    if not directory.is_dir():
        return
    shared = stat.S_ISGID | stat.S_IWGRP
    unwanted = stat.S_IRWXO if directory.stat().st_mode & shared == shared else stat.S_IRWXO | stat.S_IRWXG
    for path in (directory, *directory.rglob("*")):
        status = path.lstat()
        if status.st_mode & unwanted and status.st_uid == os.geteuid() and not stat.S_ISLNK(status.st_mode):
            try:
                path.chmod(stat.S_IMODE(status.st_mode) & ~unwanted)
            except OSError as error:
                if error.errno not in (errno.EPERM, errno.EOPNOTSUPP):
                    raise
                return  # The file system has no modes, like an SMB share or a folder of a Windows host.
