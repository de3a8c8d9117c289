"""Rebuilds the in-memory key index from the storage engine's records, in one pass in revision order.

For speed, usually only the key and the lease of a record are decoded. The create revision and the version follow from
the key's previous record. They have to be decoded only if a compaction has removed that previous record.
"""

from typing import Final

from etcdcore.errors import EngineCorrupt
from etcdcore.mvcc.engine import KEY, SCAN_BYTES_MAX, Engine
from etcdcore.mvcc.key_index import KeyIndex, tombstone_item
from etcdcore.mvcc.revision import decode_record_head, decode_record_key
from etcdcore.mvcc.sorted_keys import SortedKeys
from etcdcore.mvcc.superseded import Superseded
from etcdcore.varint import decode_varint, encode_varint, to_int64

_PAGE_RECORDS: Final = 4096


def load_index(
    engine: Engine,
    index: dict[bytes, KeyIndex],
    sorted_keys: SortedKeys,
    deleted: dict[bytes, KeyIndex],
    superseded: Superseded,
) -> int:
    """Builds the in-memory key index from all records in the storage engine. Returns the newest main revision, or 0.

    `index`, `sorted_keys`, `deleted` and `superseded` must be empty, and are filled in place.
    """
    main = 0
    start = b""
    try:
        while True:
            page = engine.scan(KEY, start, b"", _PAGE_RECORDS, bytes_max=SCAN_BYTES_MAX)
            for stored_key, data in page:
                main, sub, is_tombstone = decode_record_key(stored_key)
                length = data[1] if data else 0
                if length < 128:
                    after_key = length + 2
                    key = data[2:after_key]
                else:
                    length, key_start = decode_varint(data, 1)
                    after_key = key_start + length
                    key = data[key_start:after_key]
                entry = index.get(key)
                if is_tombstone:
                    create = version = lease = 0
                elif not data:
                    # A restore with --bump-revision leaves an empty record, as in etcd. It belongs to the empty key.
                    create = main
                    version = 1
                    lease = 0
                elif entry is not None and entry.version:
                    create = entry.create
                    version = entry.version + 1
                    after_version = (
                        after_key
                        + 3
                        + len(encode_varint(create))
                        + len(encode_varint(main))
                        + len(encode_varint(version))
                    )
                    lease = _lease_after(data, after_version)
                else:
                    mod = encode_varint(main)
                    head = b"\x10" + mod + b"\x18" + mod + b"\x20\x01"
                    if data.startswith(head, after_key):
                        # Sharing one int object for both revisions saves 32 bytes for each key.
                        create = main
                        version = 1
                        lease = _lease_after(data, after_key + len(head))
                    else:
                        create, version, lease = decode_record_head(data, after_key)
                if entry is None:
                    entry = index[key] = KeyIndex(create, main, sub, version, lease)
                    if is_tombstone:
                        deleted[key] = entry
                        superseded.kept_tombstones.append(stored_key)
                    continue
                if is_tombstone:
                    deleted[key] = entry
                elif not entry.version:
                    del deleted[key]
                superseded.keys.append(entry)
                item = tombstone_item(stored_key[:8], sub) if is_tombstone else stored_key
                entry.replace(create, main, sub, version, lease, item)
            if not page:
                sorted_keys.load(list(index))
                return main
            start = page[-1][0] + b"\0"
    except IndexError as error:
        raise EngineCorrupt(f"the record after {start!r} ends inside a field") from error


def _lease_after(data: bytes, offset: int) -> int:
    """Returns the lease id of a record, or 0. `offset` is just after the version field."""
    end = len(data)
    if offset < end and data[offset] == 0x2A:
        length = data[offset + 1]
        if length < 128:
            offset += 2 + length
        else:
            length, offset = decode_varint(data, offset + 1)
            offset += length
    if offset == end:
        return 0
    if data[offset] != 0x30:
        raise EngineCorrupt(f"a record has the field tag {data[offset]} where the lease was expected")
    lease, _ = decode_varint(data, offset + 1)
    return to_int64(lease)
