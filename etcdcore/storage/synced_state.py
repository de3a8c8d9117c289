"""The last synced state of an LMDB file: its meta page, kept in a file of its own and put back at every open.

synced.meta: 36 bytes that are ignored | the meta page

Later commits are never used after a restart, even if they can still be read. After a failed write-back Linux marks the
pages clean and keeps them in the page cache without ever writing them, and it reports the error only once, perhaps to a
process that has died since. A new process cannot tell such pages from those that are on the disk.

Invariants:
1. synced.meta names a state of the data file beside it whose pages are all on the disk.
2. A data file without synced.meta is completely on the disk: it was synced before it got its name.
"""

from pathlib import Path
from struct import Struct
from typing import Final

from etcdcore.errors import EngineCorrupt
from etcdcore.storage.file_ops import OsFileOps, replace_file

DATA_FILE_NAME: Final = "data.mdb"
SYNCED_FILE_NAME: Final = "synced.meta"

PREFIX: Final = b"0" * 36
"""Earlier releases compare these bytes with the name of the current boot. Zeros make them restore the state too."""

# LMDB 0.9 on 64 bit. Page header: number u64 | pad u16 | flags u16 | lower u16 | upper u16. Meta page behind it:
# magic u32 | version u32 | address u64 | map size u64 | 2 tables of 48 bytes | last page u64 | transaction u64.
_META_HEAD: Final = Struct("=QHHHHII")
_META_MAGIC: Final = 0xBEEFC0DE
_META_VERSION: Final = 1
_NUMBER: Final = Struct("=Q")
_LAST_PAGE_OFFSET: Final = 16 + 8 + 8 + 8 + 2 * 48
_TRANSACTION_OFFSET: Final = _LAST_PAGE_OFFSET + 8

_OPS: Final = OsFileOps()


def read_meta_page(directory: Path, transaction: int, page_bytes: int) -> bytes | None:
    """The meta page of that commit, or None when it is overwritten already. Raises OSError."""
    with (directory / DATA_FILE_NAME).open("rb") as file:
        page = _OPS.read_at(file.fileno(), page_bytes, (transaction & 1) * page_bytes)
    return page if _transaction_of(page) == transaction else None


def save_synced_state(directory: Path, page: bytes) -> None:
    """Records the meta page of a commit that was synced. Raises OSError, after which it may be called again."""
    replace_file(_OPS, directory / SYNCED_FILE_NAME, PREFIX + page)


def remove_synced_state(directory: Path) -> None:
    """Must be called before another file gets the data file's name. Raises OSError."""
    (directory / SYNCED_FILE_NAME).unlink(missing_ok=True)
    _OPS.sync_directory(directory)


def restore_synced_state(directory: Path) -> bool:
    """Puts the synced meta page into both slots of the closed data file. True if that has discarded later commits.

    Raises OSError and EngineCorrupt.
    """
    synced = directory / SYNCED_FILE_NAME
    if not synced.exists():
        return False  # I2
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
        # Later commits will use the discarded pages again, and must not find what a failed write-back has left of them.
        state_bytes = (_NUMBER.unpack_from(page, _LAST_PAGE_OFFSET)[0] + 1) * len(page)
        if _OPS.size(data) > state_bytes:
            _OPS.truncate(descriptor, state_bytes)
        _OPS.drop_cache(descriptor)
        _OPS.write_synced(descriptor, bytes(slots), 0)
    finally:
        _OPS.close(descriptor)
    return max(found) != transaction


def _transaction_of(page: bytes) -> int:
    """The transaction number in a meta page, or -1 when it is none."""
    if len(page) < _TRANSACTION_OFFSET + _NUMBER.size:
        return -1
    head = _META_HEAD.unpack_from(page, 0)
    if head[5] != _META_MAGIC or head[6] & 0xFFFF != _META_VERSION:
        return -1
    transaction: int = _NUMBER.unpack_from(page, _TRANSACTION_OFFSET)[0]
    return transaction
