"""Saves the meta page of an LMDB file's last synced commit, and restores it whenever the file is opened.

    synced.meta: 36 ignored bytes | the meta page

A restart discards all unsynced commits, even readable ones, because their pages may exist only in the page cache. If
Linux fails to write a page, it marks the page clean and never retries. It reports the error only once, perhaps to a
process that has since died. A new process cannot distinguish such a page from a durable one.

Invariants:
1. synced.meta describes a commit of the adjacent data file whose pages are all durable.
2. A data file without synced.meta is entirely durable, because it was synced before it got its name.
"""

from pathlib import Path
from struct import Struct
from typing import Final

from etcdcore.errors import EngineCorrupt
from etcdcore.storage.file_ops import OsFileOps, replace_file

DATA_FILE_NAME: Final = "data.mdb"
SYNCED_FILE_NAME: Final = "synced.meta"

PREFIX: Final = b"0" * 36
"""A placeholder at the start of the file synced.meta, where earlier releases expect the machine's boot id.

This release ignores it. After a downgrade, the zeros make an earlier release assume a reboot, so that it also reverts
LMDB to the last synced commit.
"""

# The layout of LMDB 0.9 on 64-bit systems.
# Page header: number u64 | pad u16 | flags u16 | lower u16 | upper u16. The meta page follows:
# magic u32 | version u32 | address u64 | map size u64 | 2 tables of 48 bytes | last page u64 | transaction u64.
_META_HEAD: Final = Struct("=QHHHHII")
_META_MAGIC: Final = 0xBEEFC0DE
_META_VERSION: Final = 1
_NUMBER: Final = Struct("=Q")
_LAST_PAGE_OFFSET: Final = 16 + 8 + 8 + 8 + 2 * 48
_TRANSACTION_OFFSET: Final = _LAST_PAGE_OFFSET + 8

_OPS: Final = OsFileOps()


def read_meta_page(directory: Path, transaction: int, page_bytes: int) -> bytes | None:
    """Returns the meta page of a transaction, or None if a later commit has overwritten it. Raises OSError."""
    with (directory / DATA_FILE_NAME).open("rb") as file:
        page = _OPS.read_at(file.fileno(), page_bytes, (transaction & 1) * page_bytes)
    return page if _transaction_of(page) == transaction else None


def save_synced_state(directory: Path, page: bytes) -> None:
    """Saves the meta page of a synced commit. Raises OSError, after which the call may be retried."""
    replace_file(_OPS, directory / SYNCED_FILE_NAME, PREFIX + page)


def remove_synced_state(directory: Path) -> None:
    """Deletes synced.meta, the saved copy of LMDB's meta page. Call this before the data file is replaced.

    Raises OSError.
    """
    (directory / SYNCED_FILE_NAME).unlink(missing_ok=True)
    _OPS.sync_directory(directory)


def restore_synced_state(directory: Path) -> bool:
    """Reverts the closed LMDB file to its last synced commit, by overwriting its two meta pages with the saved one.

    Returns True if later commits were discarded. Raises OSError or EngineCorrupt.
    """
    synced = directory / SYNCED_FILE_NAME
    if not synced.exists():
        return False  # Invariant 2.
    page = synced.read_bytes()[len(PREFIX) :]
    transaction = _transaction_of(page)
    if transaction < 0:
        raise EngineCorrupt(f"{synced} holds no meta page")
    slots = bytearray(page * 2)
    for number in (0, 1):
        start = number * len(page)
        _NUMBER.pack_into(slots, start, number)
        if transaction & 1 != number:
            _NUMBER.pack_into(slots, start + _TRANSACTION_OFFSET, max(transaction - 1, 0))
    data = directory / DATA_FILE_NAME
    descriptor = _OPS.open(data)
    try:
        found = [_transaction_of(_OPS.read_at(descriptor, len(page), number * len(page))) for number in (0, 1)]
        # Later commits reuse the discarded pages, and must not find the remains of a failed write-back in them.
        state_bytes = (_NUMBER.unpack_from(page, _LAST_PAGE_OFFSET)[0] + 1) * len(page)
        if _OPS.size(data) > state_bytes:
            _OPS.truncate(descriptor, state_bytes)
        _OPS.drop_cache(descriptor)
        _OPS.write_synced(descriptor, bytes(slots), 0)
    finally:
        _OPS.close(descriptor)
    return max(found) != transaction


def _transaction_of(page: bytes) -> int:
    """Returns the transaction id in a meta page, or -1 if the bytes are not a meta page."""
    if len(page) < _TRANSACTION_OFFSET + _NUMBER.size:
        return -1
    head = _META_HEAD.unpack_from(page, 0)
    if head[5] != _META_MAGIC or head[6] & 0xFFFF != _META_VERSION:
        return -1
    transaction: int = _NUMBER.unpack_from(page, _TRANSACTION_OFFSET)[0]
    return transaction
