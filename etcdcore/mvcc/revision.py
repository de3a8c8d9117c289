"""Encodes MVCC records exactly as etcd does, so that hashes and snapshots are compatible with etcd's.

    record key: main u64 BE | '_' | sub u64 BE | 't' if it is a tombstone
    record: protobuf mvccpb.KeyValue, fields in number order, zero fields omitted

A tombstone has only field 1, the key. Source: etcd server/storage/mvcc/revision.go, mvccpb.KeyValue.
"""

from struct import Struct
from typing import Final

from etcdcore.errors import EngineCorrupt
from etcdcore.types import KeyValue
from etcdcore.varint import decode_varint, encode_varint, to_int64

_RECORD_KEY: Final = Struct(">QBQ")
_SEPARATOR: Final = ord("_")
RECORD_KEY_BYTES: Final = 17
TOMBSTONE_MARK: Final = b"t"
_SUBS_PREPARED: Final = 256
_SUBS: Final = [b"_" + sub.to_bytes(8, "big") for sub in range(_SUBS_PREPARED)]


def record_key(main: int, sub: int) -> bytes:
    return record_key_in(main.to_bytes(8, "big"), sub)


def record_key_in(main_bytes: bytes, sub: int) -> bytes:
    """Encodes a revision as a key of the storage engine.

    `main_bytes` is the main revision as 8 big-endian bytes, so that a transaction has to encode it only once.
    """
    return main_bytes + (_SUBS[sub] if sub < _SUBS_PREPARED else b"_" + sub.to_bytes(8, "big"))


def tombstone_key(main: int, sub: int) -> bytes:
    return _RECORD_KEY.pack(main, _SEPARATOR, sub) + TOMBSTONE_MARK


def decode_record_key(data: bytes) -> tuple[int, int, bool]:
    """Returns the main revision, the sub revision and the tombstone flag. Raises EngineCorrupt."""
    if len(data) not in (RECORD_KEY_BYTES, RECORD_KEY_BYTES + 1) or data[8] != _SEPARATOR:
        raise EngineCorrupt(f"a record has the key {data!r}, expected a revision")
    main, _, sub = _RECORD_KEY.unpack_from(data)
    return main, sub, len(data) > RECORD_KEY_BYTES


def encode_record(key: bytes, create: int, mod_field: bytes, version: int, value: bytes, lease: int) -> bytes:
    """Encodes a put as a protobuf KeyValue. `mod_field` is the mod revision, already encoded by `encode_mod_field`."""
    # In the compiled build, one format operation costs less than half as much as concatenating the pieces.
    size = encode_varint(len(key))
    if value:
        record = b"\n%b%b\x10%b%b%b\x2a%b%b" % (
            size,
            key,
            encode_varint(create),
            mod_field,
            encode_varint(version),
            encode_varint(len(value)),
            value,
        )
    else:
        record = b"\n%b%b\x10%b%b%b" % (size, key, encode_varint(create), mod_field, encode_varint(version))
    return record + b"\x30" + encode_varint(lease) if lease else record


def encode_mod_field(main: int) -> bytes:
    """Encodes the mod_revision field, plus the tag of the version field that always follows it."""
    return b"\x18%b\x20" % (encode_varint(main),)


def encode_tombstone(key: bytes) -> bytes:
    return b"\n" + encode_varint(len(key)) + key


def decode_record(data: bytes) -> KeyValue:
    """Decodes a record. For a tombstone, only the key is set. Raises EngineCorrupt."""
    key = b""
    value = b""
    create = mod = version = lease = 0
    offset = 0
    end = len(data)
    try:
        while offset < end:
            tag = data[offset]
            number, offset = decode_varint(data, offset + 1)
            if tag == 0x0A:
                key = data[offset : offset + number]
                offset += number
            elif tag == 0x2A:
                value = data[offset : offset + number]
                offset += number
            elif tag == 0x10:
                create = number
            elif tag == 0x18:
                mod = number
            elif tag == 0x20:
                version = number
            elif tag == 0x30:
                lease = to_int64(number)
            else:
                raise EngineCorrupt(f"a record has the field tag {tag}")
    except IndexError as error:
        raise EngineCorrupt("a record ends inside a field") from error
    if offset != end:
        raise EngineCorrupt("a record ends inside a field")
    return KeyValue(key, create, mod, version, value, lease)


def key_of_record(data: bytes) -> bytes:
    """Decodes only the key of a stored KeyValue.

    Returns an empty key for the empty record that `snapshot restore --bump-revision` writes.
    """
    if not data:
        return b""
    length, start = decode_varint(data, 1)
    return data[start : start + length]


def decode_record_head(data: bytes, after_key: int) -> tuple[int, int, int]:
    """Returns the create revision, version and lease of a record, whose key field ends at `after_key`."""
    create = version = lease = 0
    offset = after_key
    end = len(data)
    while offset < end:
        tag = data[offset]
        number, offset = decode_varint(data, offset + 1)
        if tag == 0x2A:
            offset += number
        elif tag == 0x10:
            create = number
        elif tag == 0x20:
            version = number
        elif tag == 0x30:
            lease = to_int64(number)
    return create, version, lease
