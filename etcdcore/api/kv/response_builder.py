"""Encodes a large KV response while reading its key-value pairs from the store in small steps.

The `add_*` methods first list the fields of the response, and repeated calls of `step` then encode them. The length of
a nested message is filled in when the message ends, so no pair is copied more than once. The bytes are the same as
those that `codec.kv` produces.
"""

from collections import deque
from typing import Final, final

from etcdcore.api.codec.header import encode_revision_header
from etcdcore.apply.commands import DeleteRange, Op, Put, Range, Txn
from etcdcore.apply.results import DeleteRangeResult, OpResult, TxnResult
from etcdcore.apply.scans import KEY_COST, WHOLE_REVISION, RangeScan
from etcdcore.mvcc.store import Store
from etcdcore.varint import encode_varint

_TEXT: Final = 0
_OPEN: Final = 1
_CLOSE: Final = 2
_PAIRS: Final = 3
_RANGE: Final = 4
"""A kind of `_Field`: the key-value pairs of a range, followed by the RangeResponse fields `more` and `count`."""
_SMALL_PART_BYTES: Final = 1024


@final
class _Field:
    """One part of a response that is still to be encoded.

    A part is literal bytes, the start or the end of a nested message, or the key-value pairs of a range. `data` holds
    the literal bytes or the part's protobuf tag. `scan` reads the key-value pairs from the store.
    """

    __slots__ = ("data", "kind", "scan")

    def __init__(self, kind: int, data: bytes, scan: RangeScan | None = None) -> None:
        self.kind: Final = kind
        self.data: Final = data
        self.scan: Final = scan


@final
class ResponseBuilder:
    """Builds one KV response in steps.

    `oldest_revision` is the oldest revision that the builder reads. `size_bytes` is the size of the response so far.
    """

    __slots__ = ("_change_count", "_fields", "_open", "_parts", "_revision", "oldest_revision", "size_bytes")

    def __init__(self, header: bytes, revision: int) -> None:
        self._revision: Final = revision
        self._change_count = 0
        self._fields: Final[deque[_Field]] = deque()
        self._parts: Final[list[bytes]] = [header]
        self._open: Final[list[tuple[int, int]]] = []
        """A stack of the nested protobuf messages whose length is not known yet.

        Each entry is (index of the message's tag in `_parts`, size of the response when the message began).
        """
        self.size_bytes = len(header)
        self.oldest_revision = revision

    # Describing.

    def add_range(self, wanted: Range) -> None:
        """Adds the body of a RangeResponse."""
        revision = wanted.revision if wanted.revision > 0 else self._revision
        self._add_scan(_RANGE, b"\x12", wanted, revision, WHOLE_REVISION)

    def add_read_txn(self, succeeded: bool, ranges: list[Range]) -> None:
        """Adds the body of the TxnResponse of a transaction that only reads."""
        if succeeded:
            self._add_text(b"\x10\x01")
        for wanted in ranges:
            self._open_op(b"\x0a", encode_revision_header(self._revision))
            self.add_range(wanted)
            self._close_op()

    def add_applied(self, op: Op, result: OpResult, revision_before: int) -> None:
        """Adds the body of the response to the write `op`, which has already been applied.

        `revision_before` is the store's revision just before the write. Previous values and range results are read from
        the history at that revision. Inside a transaction, they also reflect the transaction's earlier operations.
        """
        if isinstance(op, Txn):
            assert isinstance(result, TxnResult)
            self._add_applied_txn(op, result, revision_before)
        elif isinstance(op, Put):
            if op.prev_kv:
                self._add_applied_scan(_PAIRS, b"\x12", Range(op.key), revision_before)
            self._change_count += 1
        elif isinstance(op, DeleteRange):
            assert isinstance(result, DeleteRangeResult)
            if result.deleted:
                self._add_text(b"\x10" + encode_varint(result.deleted))
                if op.prev_kv:
                    self._add_applied_scan(_PAIRS, b"\x1a", Range(op.key, op.range_end), revision_before)
            self._change_count += result.deleted
        elif op.revision > 0:
            self.add_range(op)
        else:
            self._add_applied_scan(_RANGE, b"\x12", op, revision_before)

    def _add_applied_txn(self, txn: Txn, result: TxnResult, revision_before: int) -> None:
        if result.succeeded:
            self._add_text(b"\x10\x01")
        for position, op in enumerate(txn.success if result.succeeded else txn.failure):
            response = result.responses[position]
            if isinstance(op, Txn):
                self._open_op(b"\x22", b"\x0a\x00")
            else:
                tag = b"\x12" if isinstance(op, Put) else b"\x1a" if isinstance(op, DeleteRange) else b"\x0a"
                self._open_op(tag, encode_revision_header(response.revision))
            self.add_applied(op, response, revision_before)
            self._close_op()

    def _add_applied_scan(self, kind: int, tag: bytes, wanted: Range, revision_before: int) -> None:
        self.oldest_revision = min(self.oldest_revision, revision_before)
        if self._change_count:
            self._add_scan(kind, tag, wanted, revision_before + 1, self._change_count)
        else:
            self._add_scan(kind, tag, wanted, revision_before, WHOLE_REVISION)

    def _add_scan(self, kind: int, tag: bytes, wanted: Range, revision: int, sub: int) -> None:
        self.oldest_revision = min(self.oldest_revision, revision)
        self._fields.append(_Field(kind, tag, RangeScan(wanted, revision, sub)))

    def _add_text(self, text: bytes) -> None:
        self._fields.append(_Field(_TEXT, text))

    def _open_op(self, tag: bytes, header: bytes) -> None:
        self._fields.append(_Field(_OPEN, b"\x1a"))
        self._fields.append(_Field(_OPEN, tag))
        self._add_text(header)

    def _close_op(self) -> None:
        self._fields.append(_Field(_CLOSE, b""))
        self._fields.append(_Field(_CLOSE, b""))

    # Building.

    @property
    def is_done(self) -> bool:
        return not self._fields

    @property
    def sort_bytes(self) -> int:
        """The memory used for sorting the range that is being read, if the request asks for a sort order."""
        scan = self._fields[0].scan if self._fields else None
        return 0 if scan is None else scan.held_bytes

    def step(self, store: Store, budget: int, keeps_pairs: bool = True) -> None:
        """Encodes the next fields of the response. `budget` is roughly the number of bytes to read and encode.

        Pass `keeps_pairs=False` to compute only the response's size. The key-value pairs are then discarded.
        """
        fields = self._fields
        while fields:
            field = fields[0]
            scan = field.scan
            if scan is not None:
                if budget <= 0:
                    return
                records: list[bytes] = []
                budget = scan.step(store, records, budget) - KEY_COST
                self._write_pairs(field.data, records, keeps_pairs)
                if not scan.is_done:
                    continue
                if field.kind == _RANGE:
                    self._write(
                        (b"\x18\x01" if scan.more else b"")
                        + (b"\x20" + encode_varint(scan.count) if scan.count else b"")
                    )
            elif field.kind == _CLOSE:
                index, start_bytes = self._open.pop()
                length = encode_varint(self.size_bytes - start_bytes)
                self._parts[index] += length
                self.size_bytes += len(length)
            else:
                self._write(field.data)
                if field.kind == _OPEN:
                    self._open.append((len(self._parts) - 1, self.size_bytes))
            fields.popleft()

    def _write_pairs(self, tag: bytes, records: list[bytes], keeps_pairs: bool) -> None:
        pieces: list[bytes] = []
        for record in records:
            pieces.append(tag)
            pieces.append(encode_varint(len(record)))
            pieces.append(record)
        if not keeps_pairs:
            self.size_bytes += sum([len(piece) for piece in pieces])
        elif pieces:
            self._write(b"".join(pieces))

    def _write(self, part: bytes) -> None:
        self._parts.append(part)
        self.size_bytes += len(part)

    def parts(self) -> list[bytes]:
        """Returns the finished response as a list of byte strings.

        Adjacent small strings are joined, because each string may be sent as an HTTP/2 frame of its own.
        """
        if self.size_bytes <= 16 * _SMALL_PART_BYTES:
            return [b"".join(self._parts)]
        parts: list[bytes] = []
        small: list[bytes] = []
        for part in self._parts:
            if len(part) < _SMALL_PART_BYTES:
                small.append(part)
            else:
                parts.append(b"".join(small))
                parts.append(part)
                small.clear()
        parts.append(b"".join(small))
        return parts
