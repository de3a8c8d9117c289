"""Encodes and decodes the values of the tree's keys, which are the messages of proto/zkbridge/keyspace.proto.

The codec is hand-written because the generated classes are several times slower and would tie the server to one
protobuf runtime. A property test checks that both produce the same bytes (fields in order of their numbers).

A znode's value has these fields, each shown after its tag byte in hexadecimal:

    09 ctime i64 LE | 11 mtime i64 LE | 1d version i32 LE | 22 length, data | 2d aversion i32 LE | 31 owner i64 LE |
    3a length, AclEntry | 41 mzxid i64 LE | 49 czxid i64 LE | 50 reborn (one multi deleted and recreated the znode)

Lengths are varints. Only the first three fields are always present. They have a fixed width, so one struct call packs
them.
"""

import struct
from typing import Final, final

from etcdcore.varint import decode_bounded_varint, encode_varint
from zkbridge.keyspace.numbers import read_fixed
from zkbridge.tree.acl import OPEN_ACL, Acl, AclEntry, intern_acl
from zkbridge.tree.znode import INT32_MAX

NO_OVERRIDE: Final = -1
"""The placeholder for the mzxid of a znode whose stored value has none. The real mzxid is the key's mod_revision.

The placeholder is not 0, because 0 is the real mzxid of built-in znodes such as /zookeeper.
"""

_HEAD: Final = struct.Struct("<BqBqBi")
_HEAD_BYTES: Final = _HEAD.size
_TAGGED_INT: Final = struct.Struct("<Bi")
_TAGGED_LONG: Final = struct.Struct("<Bq")

_INT64_MAX: Final = 2**63 - 1
_SMALL_INT_MAX: Final = 2**61

_VARINT: Final = 0
_FIXED64: Final = 1
_BYTES: Final = 2
_FIXED32: Final = 5

_CACHED_ACLS_MAX: Final = 1_000
_acl_bytes: Final[dict[Acl, bytes]] = {}


class KeyspaceError(Exception):
    """A key or value of the tree is malformed or has an unknown schema version. The server refuses to start on it."""


@final
class ZnodeRecord:
    """The decoded value of a znode's key.

    A znode's mzxid and czxid are normally its key's mod_revision and create_revision. The field `mzxid` is then
    `NO_OVERRIDE`, and the field `czxid` is 0.
    """

    __slots__ = ("acl", "aversion", "ctime", "czxid", "data", "mtime", "mzxid", "owner", "reborn", "version")

    def __init__(self) -> None:
        self.ctime = 0
        self.mtime = 0
        self.version = 0
        self.data: bytes | None = None
        self.aversion = 0
        self.owner = 0
        self.acl: Acl = OPEN_ACL
        self.mzxid = NO_OVERRIDE
        self.czxid = 0
        self.reborn = False


# Encoding


_DATA_TAGS_COUNT: Final = 2_048
# The data field's tag and length, for the lengths that most data has.
_DATA_TAGS: Final = [b"\x22" + encode_varint(length) for length in range(_DATA_TAGS_COUNT)]


def encode_znode(
    ctime: int,
    mtime: int,
    version: int,
    data: bytes | None,
    aversion: int = 0,
    owner: int = 0,
    acl: Acl = OPEN_ACL,
    mzxid: int = NO_OVERRIDE,
    czxid: int = 0,
    reborn: bool = False,
) -> bytes:
    """Encodes the value of a znode's key."""
    value = _HEAD.pack(0x09, ctime, 0x11, mtime, 0x1D, version)
    if data is not None:
        length = len(data)
        if length < _DATA_TAGS_COUNT:
            value = b"%b%b%b" % (value, _DATA_TAGS[length], data)
        else:
            value = value + b"\x22" + encode_varint(length) + data
    if owner != 0 or acl is not OPEN_ACL or aversion != 0 or mzxid != NO_OVERRIDE or czxid != 0 or reborn:
        value += _encode_rare(aversion, owner, acl, mzxid, czxid, reborn)
    return value


def _encode_rare(aversion: int, owner: int, acl: Acl, mzxid: int, czxid: int, reborn: bool) -> bytes:
    parts: list[bytes] = []
    if aversion != 0:
        parts.append(_TAGGED_INT.pack(0x2D, aversion))
    if owner != 0:
        parts.append(_TAGGED_LONG.pack(0x31, owner))
    if acl is not OPEN_ACL:
        parts.append(encode_acl(acl))
    if mzxid != NO_OVERRIDE:
        parts.append(_TAGGED_LONG.pack(0x41, mzxid))
    if czxid != 0:
        parts.append(_TAGGED_LONG.pack(0x49, czxid))
    if reborn:
        parts.append(b"\x50\x01")
    return b"".join(parts)


def encode_acl(acl: Acl) -> bytes:
    """Encodes the repeated `acl` field. Results are cached, because most trees use only a few distinct ACLs."""
    encoded = _acl_bytes.get(acl)
    if encoded is None:
        parts: list[bytes] = []
        for entry in acl:
            message = b""
            if entry.perms != 0:
                message = b"\x08" + encode_varint(entry.perms)
            message += _encode_text(0x12, entry.scheme) + _encode_text(0x1A, entry.id)
            parts.append(b"\x3a" + encode_varint(len(message)) + message)
        encoded = b"".join(parts)
        if len(_acl_bytes) >= _CACHED_ACLS_MAX:
            _acl_bytes.clear()
        _acl_bytes[acl] = encoded
    return encoded


def encode_children(created_count: int, pzxid: int = 0) -> bytes:
    """Encodes the value of the key that stores how many children were ever created under a znode.

    The znode's pzxid is normally that key's mod_revision. A nonzero `pzxid` is stored in the value and overrides it. As
    in ZooKeeper, the count is capped at 2**31 - 1.
    """
    value = _TAGGED_INT.pack(0x0D, created_count if created_count <= INT32_MAX else INT32_MAX)
    return value if pzxid == 0 else value + _TAGGED_LONG.pack(0x11, pzxid)


def encode_session(password: bytes, timeout_ms: int, bridge: str) -> bytes:
    """Encodes the value of a session's key."""
    value = b""
    if password:
        value = b"\x0a" + encode_varint(len(password)) + password
    if timeout_ms:
        value += b"\x10" + encode_varint(timeout_ms)
    return value + _encode_text(0x1A, bridge)


def encode_format(version: int) -> bytes:
    """Encodes the value of the format key, which holds the schema version."""
    return b"\x08" + encode_varint(version)


def _encode_text(tag: int, text: str) -> bytes:
    if not text:
        return b""
    raw = text.encode()
    return bytes((tag,)) + encode_varint(len(raw)) + raw


# Decoding


def decode_znode(value: bytes) -> ZnodeRecord:
    """Decodes the value of a znode's key. Raises KeyspaceError if it is malformed."""
    record = ZnodeRecord()
    length = len(value)
    offset = 0
    if length >= _HEAD_BYTES and value[0] == 0x09 and value[9] == 0x11 and value[18] == 0x1D:
        # Fast path for the fixed prefix that `encode_znode` writes, and for the data that follows it.
        record.ctime = read_fixed(value, 1, 8)
        record.mtime = read_fixed(value, 10, 8)
        if record.mtime == record.ctime:
            # In the plain build equal times share one int object, which saves 32 MB per million znodes.
            record.mtime = record.ctime
        record.version = read_fixed(value, 19, 4)
        offset = _HEAD_BYTES
        if offset < length and value[offset] == 0x22:
            data_length, start = _decode_varint(value, offset + 1)
            offset = start + data_length
            if offset > length:
                raise KeyspaceError(f"the data ends beyond the {length} bytes")
            record.data = value[start:offset]
    if offset < length:
        _decode_znode_fields(value, offset, record)
    return record


def _decode_znode_fields(value: bytes, offset: int, record: ZnodeRecord) -> None:
    acl: list[AclEntry] = []
    while offset < len(value):
        number, number_value, raw, offset = _decode_field(value, offset)
        if number == 1:
            record.ctime = number_value
        elif number == 2:
            record.mtime = record.ctime if number_value == record.ctime else number_value
        elif number == 3:
            record.version = number_value
        elif number == 4:
            record.data = raw
        elif number == 5:
            record.aversion = number_value
        elif number == 6:
            record.owner = number_value
        elif number == 7:
            acl.append(_decode_acl_entry(raw))
        elif number == 8:
            record.mzxid = number_value
        elif number == 9:
            record.czxid = number_value
        elif number == 10:
            record.reborn = number_value != 0
    if acl:
        record.acl = intern_acl(tuple(acl))
    # An etcd client can write any number as a varint. Values that do not fit a Stat must stay out of the tree.
    _check_int(record.version, "version")
    _check_int(record.aversion, "aversion")
    _check_long(record.ctime, "ctime")
    _check_long(record.mtime, "mtime")
    _check_long(record.owner, "owner")
    if record.mzxid != NO_OVERRIDE:
        _check_revision(record.mzxid, "mzxid")
    _check_revision(record.czxid, "czxid")


def _check_int(number: int, name: str) -> None:
    if not -INT32_MAX - 1 <= number <= INT32_MAX:
        raise KeyspaceError(f"{name} {number} is out of range")


def _check_long(number: int, name: str) -> None:
    # The first comparison uses small integers, which is cheaper, and decides nearly every case.
    if not -_SMALL_INT_MAX <= number <= _SMALL_INT_MAX and not -_INT64_MAX - 1 <= number <= _INT64_MAX:
        raise KeyspaceError(f"{name} {number} is out of range")


def _check_revision(number: int, name: str) -> None:
    _check_long(number, name)
    if number < 0:
        raise KeyspaceError(f"{name} {number} is not a valid revision")


def _decode_acl_entry(value: bytes) -> AclEntry:
    perms = 0
    scheme = ""
    id = ""
    offset = 0
    while offset < len(value):
        number, number_value, raw, offset = _decode_field(value, offset)
        if number == 1:
            perms = ((number_value + 0x80000000) & 0xFFFFFFFF) - 0x80000000
        elif number == 2:
            scheme = _decode_text(raw)
        elif number == 3:
            id = _decode_text(raw)
    return AclEntry(perms, scheme, id)


def decode_children(value: bytes) -> tuple[int, int]:
    """Decodes a znode's child counter into (number of children ever created, explicitly stored pzxid or 0)."""
    created_count = 0
    pzxid = 0
    offset = 0
    while offset < len(value):
        number, number_value, _, offset = _decode_field(value, offset)
        if number == 1:
            created_count = number_value
        elif number == 2:
            pzxid = number_value
    _check_int(created_count, "count of children")
    _check_revision(pzxid, "pzxid")
    return created_count, pzxid


def decode_session(value: bytes) -> tuple[bytes, int, str]:
    """Decodes a session key's value into (password, timeout in milliseconds, name of the session's server)."""
    password = b""
    timeout_ms = 0
    bridge = ""
    offset = 0
    while offset < len(value):
        number, number_value, raw, offset = _decode_field(value, offset)
        if number == 1:
            password = raw
        elif number == 2:
            timeout_ms = number_value
        elif number == 3:
            bridge = _decode_text(raw)
    if timeout_ms > INT32_MAX:
        raise KeyspaceError(f"session timeout {timeout_ms} ms is out of range")
    return password, timeout_ms, bridge


def decode_format(value: bytes) -> int:
    """Decodes the format key's value into the schema version."""
    version = 0
    offset = 0
    while offset < len(value):
        number, number_value, _, offset = _decode_field(value, offset)
        if number == 1:
            version = number_value
    return version


def check_format(value: bytes, version: int) -> None:
    """Raises KeyspaceError unless `value`, read from the store's schema version key, encodes `version`."""
    found = decode_format(value)
    if found != version:
        raise KeyspaceError(f"the tree in this store has schema version {found}, this program knows {version}")


def _decode_field(value: bytes, offset: int) -> tuple[int, int, bytes, int]:
    """Decodes one protobuf field into (field number, integer value, length-delimited bytes, next offset)."""
    tag, offset = _decode_varint(value, offset)
    number = tag >> 3
    wire_type = tag & 7
    if wire_type == _VARINT:
        number_value, offset = _decode_varint(value, offset)
        return number, number_value, b"", offset
    try:
        if wire_type == _FIXED64:
            return number, read_fixed(value, offset, 8), b"", offset + 8
        if wire_type == _FIXED32:
            return number, read_fixed(value, offset, 4), b"", offset + 4
    except IndexError:
        raise KeyspaceError(f"field {number} ends beyond its {len(value)} bytes") from None
    if wire_type == _BYTES:
        length, offset = _decode_varint(value, offset)
        end = offset + length
        if end > len(value):
            raise KeyspaceError(f"field {number} ends beyond its {len(value)} bytes")
        return number, 0, value[offset:end], end
    raise KeyspaceError(f"field {number} has wire type {wire_type}")


def _decode_varint(value: bytes, offset: int) -> tuple[int, int]:
    try:
        byte = value[offset]
        return (byte, offset + 1) if byte < 0x80 else decode_bounded_varint(value, offset, len(value))
    except IndexError:
        raise KeyspaceError(f"a varint does not end within its {len(value)} bytes") from None


def _decode_text(raw: bytes) -> str:
    try:
        return raw.decode()
    except UnicodeDecodeError as error:
        raise KeyspaceError(f"text is not UTF-8: {error}") from None
