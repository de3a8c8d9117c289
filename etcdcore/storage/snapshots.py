"""Reads and writes snapshot markers: small files with the log index, term and membership of a Raft snapshot.

    name: term (16 hex digits) `-` log index (16) `.snap`
    file: magic 8 bytes | crc u32 | length u32 | encoded SnapshotMeta

Integers are little-endian, and the CRC covers the SnapshotMeta. A marker holds no keys. The snapshot's data is the
storage engine's synced file, which records its own applied index.

Invariants:
1. A marker gets its name only when it is complete and synced.
2. Older markers are removed only after the new one is durable.
"""

import re
import struct
from pathlib import Path
from typing import Final, final
from zlib import crc32

from etcdcore.errors import DecodeError
from etcdcore.raft.encoding import decode_snapshot_meta, encode_snapshot_meta
from etcdcore.raft.messages import SnapshotMeta
from etcdcore.storage.errors import SnapshotUnreadable
from etcdcore.storage.file_ops import FileOps, OsFileOps, replace_file

RETAINED_MAX: Final = 3
_MAGIC: Final = b"ecsnap01"
_HEADER: Final = struct.Struct("<8sII")
_NAME: Final = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})\.snap")
_TEMPORARY: Final = "marker.tmp"


@final
class SnapshotStore:
    """The snapshot markers of one member: small files, each with the index, term and membership of a Raft snapshot.

    The methods may raise OSError.
    """

    __slots__ = ("_directory", "_file_ops")

    def __init__(self, directory: Path, file_ops: FileOps | None = None) -> None:
        self._directory: Final = directory
        self._file_ops: Final = OsFileOps() if file_ops is None else file_ops
        self._file_ops.make_directory(directory)
        # The last process may have died between a marker's rename and this sync.
        self._file_ops.sync_directory(directory)

    def save(self, meta: SnapshotMeta) -> Path:
        """Writes a durable marker file with the snapshot's metadata, and returns the file's path.

        Only the newest RETAINED_MAX files are kept.
        """
        ops = self._file_ops
        path = self._directory / f"{meta.term:016x}-{meta.index:016x}.snap"
        body = encode_snapshot_meta(meta)
        replace_file(ops, path, _HEADER.pack(_MAGIC, crc32(body), len(body)) + body, _TEMPORARY)
        for old in self._names()[RETAINED_MAX:]:
            ops.unlink(self._directory / old)
        return path

    def load_newest(self) -> tuple[SnapshotMeta | None, list[SnapshotUnreadable]]:
        """Returns the snapshot metadata from the newest readable file, or None if no file is readable.

        The second result has one error for each newer file that was skipped as unreadable.
        """
        unreadable: list[SnapshotUnreadable] = []
        for text in self._names():
            try:
                return self._read(text), unreadable
            except SnapshotUnreadable as error:
                unreadable.append(error)
        return None, unreadable

    def _names(self) -> list[str]:
        """Returns the marker names, newest first. Terms never decrease along a log, so names sort in log order."""
        return [text for text in reversed(self._file_ops.list_names(self._directory)) if _NAME.fullmatch(text)]

    def _read(self, text: str) -> SnapshotMeta:
        path = self._directory / text
        data = self._file_ops.read(path)
        if len(data) < _HEADER.size:
            raise SnapshotUnreadable(path, f"expected {_HEADER.size} bytes at least, found {len(data)}")
        magic, crc, length = _HEADER.unpack_from(data)
        body = data[_HEADER.size :]
        if magic != _MAGIC:
            raise SnapshotUnreadable(path, f"expected {_MAGIC!r} at the start, found {magic!r}")
        if len(body) != length:
            raise SnapshotUnreadable(path, f"expected {length} bytes, found {len(body)}")
        if crc32(body) != crc:
            raise SnapshotUnreadable(path, "the checksum is wrong")
        try:
            meta = decode_snapshot_meta(body)
        except DecodeError as error:
            raise SnapshotUnreadable(path, str(error)) from error
        if f"{meta.term:016x}-{meta.index:016x}.snap" != text:
            raise SnapshotUnreadable(path, f"it is the marker of index {meta.index} in term {meta.term}")
        return meta
