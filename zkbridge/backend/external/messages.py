"""Encodes a batch of writes as etcd's `TxnRequest` and decodes the response. The module does no I/O.

This code replaces the protobuf library, which takes three times as long. The fields are in `proto/etcd/rpc.proto`, and
each is encoded as its tag, its length as a varint, and its bytes.

A chain is the list of one session's writes, and becomes one transaction. Several chains are nested in an outer
transaction without compares. A chain has one of two layouts:
- Flat: the transaction holds the compares and operations of all writes, so all or none are applied.
- Nested: each write is in the success branch of the previous write. This costs etcd about 10% more.

Invariant: a write without puts or deletes is encoded with a linearizable read. Without any operation, etcd would treat
the transaction as serializable, and a lagging member could evaluate its compares.
"""

from typing import Final, final

from etcdcore.varint import decode_varint, encode_varint
from zkbridge.backend.external.batches import Chain
from zkbridge.backend.external.interface import GuardedWrite

_COMPARE: Final = b"\x0a"
_SUCCESS: Final = b"\x12"
_IS_EXACT: Final = b"\x10\x02\x1a"
"""The first bytes of an encoded etcd compare `mod_revision == N`, up to and including the tag of the key field.

etcd treats the mod_revision of an absent key as 0.
"""
_MOD_REVISION: Final = b"\x30"
_OP_RANGE: Final = b"\x0a"
_OP_PUT: Final = b"\x12"
_OP_DELETE: Final = b"\x1a"
_OP_TXN: Final = b"\x22"
_KEY: Final = b"\x0a"
_VALUE: Final = b"\x12"
_LEASE: Final = b"\x18"
_COUNT_ONLY: Final = b"\x48\x01"

_HEADER: Final = 0x0A
_REVISION: Final = 0x18
_SUCCEEDED: Final = 0x10
_RESPONSES: Final = 0x1A
_WIRE_TYPE: Final = 0x07
_HAS_LENGTH: Final = 0x02


@final
class _Message:
    """A protobuf message that is built from its last byte to its first.

    In that order each field's length is known when its tag is written, so the bytes are copied only once, in `encode`.
    """

    __slots__ = ("parts", "size")

    def __init__(self) -> None:
        self.parts: Final[list[bytes]] = []
        self.size = 0

    def add(self, part: bytes) -> None:
        """Prepends bytes to the message."""
        self.parts.append(part)
        self.size += len(part)

    def begin(self, tag: bytes, end: int) -> None:
        """Wraps the most recently added bytes in a field, by prepending `tag` and their length.

        `end` is the message's size before those bytes were added.
        """
        length = encode_varint(self.size - end)
        self.parts.append(length)
        self.parts.append(tag)
        self.size += len(length) + len(tag)

    def add_field(self, tag: bytes, content: bytes) -> None:
        length = encode_varint(len(content))
        self.parts.append(content)
        self.parts.append(length)
        self.parts.append(tag)
        self.size += len(content) + len(length) + len(tag)

    def encode(self) -> bytes:
        self.parts.reverse()
        return b"".join(self.parts)


def encode_batch(chains: list[Chain], is_flat: bool) -> bytes:
    """Returns the serialized `TxnRequest` for a batch, in which each item of `chains` is one session's writes.

    If `is_flat`, a session's writes succeed or fail together. Otherwise each write is nested in the previous write.
    """
    message = _Message()
    if len(chains) == 1:
        _add_chain(message, chains[0], is_flat)
        return message.encode()
    for chain in reversed(chains):
        end = message.size
        _add_chain(message, chain, is_flat)
        message.begin(_OP_TXN, end)
        message.begin(_SUCCESS, end)
    return message.encode()


def _add_chain(message: _Message, chain: Chain, is_flat: bool) -> None:
    """Prepends the compares and operations of one session's writes to the message, starting with the last write."""
    guards = _new_guards(chain)
    end = message.size
    for index in range(len(chain) - 1, -1, -1):
        write = chain[index]
        if message.size != end and not is_flat:
            message.begin(_OP_TXN, end)
            message.begin(_SUCCESS, end)
        # Protobuf allows repeated fields to be interleaved, so compares and operations can alternate.
        _add_operations(message, write)
        _add_compares(message, guards[index])


def _add_operations(message: _Message, write: GuardedWrite) -> None:
    for key, value, lease in reversed(write.puts):
        end = message.size
        if lease:
            message.add(_LEASE + encode_varint(lease))
        message.add_field(_VALUE, value)
        message.add_field(_KEY, key)
        message.begin(_OP_PUT, end)
        message.begin(_SUCCESS, end)
    for key in reversed(write.deletes):
        end = message.size
        message.add_field(_KEY, key)
        message.begin(_OP_DELETE, end)
        message.begin(_SUCCESS, end)
    if not write.deletes and not write.puts:
        end = message.size
        message.add(_COUNT_ONLY)
        message.add_field(_KEY, write.guards[0][0])
        message.begin(_OP_RANGE, end)
        message.begin(_SUCCESS, end)


def _add_compares(message: _Message, guards: list[tuple[bytes, int]]) -> None:
    for key, revision in reversed(guards):
        end = message.size
        message.add(_MOD_REVISION + encode_varint(revision))
        message.add_field(_IS_EXACT, key)
        message.begin(_COMPARE, end)


def _new_guards(chain: Chain) -> list[list[tuple[bytes, int]]]:
    """Returns the (key, mod_revision) compares of each write, omitting any compare that an earlier write already has.

    A repeated compare is redundant, because etcd evaluates all compares against the state before the transaction.
    """
    if len(chain) == 1:
        return [chain[0].guards]
    known: dict[bytes, int] = {}
    guards: list[list[tuple[bytes, int]]] = []
    for write in chain:
        new: list[tuple[bytes, int]] = []
        for guard in write.guards:
            key, revision = guard
            if known.get(key, -1) != revision:
                known[key] = revision
                new.append(guard)
        guards.append(new)
    return guards


# Decoding the response


def read_results(chains: list[Chain], answer: bytes, is_flat: bool) -> tuple[int, list[int]]:
    """Decodes a `TxnResponse` into its revision and, for each session's list of writes, how many were applied."""
    revision = 0
    counts: list[int] = []
    at, end = 0, len(answer)
    if len(chains) == 1:
        counts.append(_applied_count(answer, 0, end, len(chains[0]), is_flat))
    while at < end:
        tag = answer[at]
        number, at = decode_varint(answer, at + 1)
        if tag == _RESPONSES and len(chains) > 1:
            nested, start = decode_varint(answer, at + 1)  # This skips the tag of the nested transaction.
            counts.append(_applied_count(answer, start, start + nested, len(chains[len(counts)]), is_flat))
        elif tag == _HEADER:
            revision = _revision_of(answer, at, at + number)
        if tag & _WIRE_TYPE == _HAS_LENGTH:
            at += number
    return revision, counts


def _applied_count(answer: bytes, at: int, end: int, link_count: int, is_flat: bool) -> int:
    """Returns how many of one session's `link_count` writes were applied, according to `answer[at:end]`.

    Unless `is_flat`, the response to each write is nested as the last item in the response to the previous write.
    """
    has_succeeded = False
    last = 0
    while at < end:
        tag = answer[at]
        number, at = decode_varint(answer, at + 1)
        if tag == _SUCCEEDED:
            has_succeeded = number != 0
        elif tag == _RESPONSES:
            if is_flat or link_count == 1:
                break  # The responses come last, and are not needed here.
            last = at
        if tag & _WIRE_TYPE == _HAS_LENGTH:
            at += number
    if not has_succeeded:
        return 0
    if is_flat or link_count == 1:
        return link_count
    nested, start = decode_varint(answer, last + 1)
    return 1 + _applied_count(answer, start, start + nested, link_count - 1, is_flat=False)


def _revision_of(answer: bytes, at: int, end: int) -> int:
    while at < end:
        tag = answer[at]
        number, at = decode_varint(answer, at + 1)
        if tag == _REVISION:
            return number
    return 0
