"""Opens LMDB environments with a memory map that fits into the address space of the process.

The map reserves addresses, not memory or disk, and the data file cannot outgrow it. Usually the map is far larger than
any store. Under `ulimit -v`, or on a kernel with few address bits, the map covers only the file plus some headroom for
growth. The engine reopens the environment with a larger map before the headroom is used up.

Example, in GiB. The remaining addresses stay free for the heap and for the map of an incoming snapshot.

    unused addresses   2 (`ulimit -v`) - 0.4 (process) - 0.2 (file) = 1.4
    headroom           1.4 / 4 = 0.35
    map                0.2 (file) + 0.35 = 0.55
"""

import resource
from pathlib import Path
from typing import Final

import lmdb

from etcdcore.errors import EngineMapFull
from etcdcore.mvcc.engine import TABLE_NAMES
from etcdcore.storage.file_ops import FILE_MODE
from etcdcore.storage.synced_state import DATA_FILE_NAME

MAP_BYTES_DEFAULT: Final = 1 << 40
HEADROOM_BYTES_MIN: Final = 16 << 20
_HEADROOM_BYTES_LIMITED: Final = 1 << 30
"""Under `ulimit -v`, the limit on the space mapped beyond the end of the data file. It leaves addresses for the heap.

For a data file larger than this, the file's size is the limit instead.
"""
_HEADROOM_SHARE: Final = 4
_RETRY_SHARE: Final = 8
"""After a failed mmap, the space requested beyond the end of the data file is divided by this number for the retry.

With a divisor of 2, the retry could take most of the largest free address range.
"""
_ALIGNMENT_BYTES: Final = 1 << 20
_STATM: Final = Path("/proc/self/statm")


def open_environment(directory: Path, map_bytes_max: int) -> lmdb.Environment:
    """Opens or creates the database in the directory, with LMDB's own syncs turned off.

    Raises lmdb.Error, OSError or EngineMapFull.
    """
    data = directory / DATA_FILE_NAME
    file_bytes = data.stat().st_size if data.exists() else 0
    headroom_bytes = _headroom_bytes(file_bytes, map_bytes_max)
    while headroom_bytes >= HEADROOM_BYTES_MIN:
        map_bytes = (file_bytes + headroom_bytes) // _ALIGNMENT_BYTES * _ALIGNMENT_BYTES
        try:
            return _open(directory, min(map_bytes, map_bytes_max))
        except lmdb.MemoryError:
            headroom_bytes //= _RETRY_SHARE
    raise map_full(directory, file_bytes)


def map_full(directory: Path, file_bytes: int) -> EngineMapFull:
    """Builds the error for a store whose memory map cannot grow. The message names the limit that was hit."""
    limit_bytes = resource.getrlimit(resource.RLIMIT_AS)[0]
    problem = f"the store in {directory} has {file_bytes >> 20} MiB and its memory map cannot grow"
    if limit_bytes == resource.RLIM_INFINITY:
        return EngineMapFull(f"{problem}: the system has refused more address space, or the map is at its maximum")
    return EngineMapFull(
        f"{problem}: the address space of this process is limited to {limit_bytes >> 20} MiB; "
        "raise `ulimit -v` (LimitAS= in a systemd unit)"
    )


def _headroom_bytes(file_bytes: int, map_bytes_max: int) -> int:
    limit_bytes = resource.getrlimit(resource.RLIMIT_AS)[0]
    if limit_bytes == resource.RLIM_INFINITY:
        return max(map_bytes_max, HEADROOM_BYTES_MIN)
    used_bytes = int(_STATM.read_text().split()[0]) * resource.getpagesize() if _STATM.exists() else 0
    return min((limit_bytes - used_bytes - file_bytes) // _HEADROOM_SHARE, max(file_bytes, _HEADROOM_BYTES_LIMITED))


def _open(directory: Path, map_bytes: int) -> lmdb.Environment:
    return lmdb.open(
        str(directory),
        map_size=map_bytes,
        max_dbs=len(TABLE_NAMES),
        mode=FILE_MODE,
        create=False,
        sync=False,
        metasync=False,
        writemap=False,
        # Startup, compaction and snapshots read old pages in order, and the kernel may have evicted them.
        readahead=True,
        max_spare_txns=4,
        # The binding ships two LMDB versions. `synced_state` depends on the meta page layout of 0.9, so ask for that
        # one whatever the environment says.
        lib_version=0,
    )
