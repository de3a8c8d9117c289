"""KV.RangeStream of etcd 3.7: sends the result of a range read as several messages (pieces), all at one revision.

Neither the server nor the client has to hold the whole result. Merged, the pieces equal the response of Range. Every
piece has key-value pairs; the last also has the header, `more` and the count. The number of pairs doubles from piece to
piece until a piece is about as large as the request size limit.

Source: etcd server/etcdserver/v3_server.go (rangeStream).
"""

from functools import partial
from typing import Final, final

from etcdcore.api.calls.admin_calls import AdminCalls, checked
from etcdcore.api.calls.response_queue import STEP_BYTES, wait_for_memory
from etcdcore.api.calls.tasks import CallStream
from etcdcore.api.codec.generated import slow_range
from etcdcore.api.codec.kv import encode_pair
from etcdcore.apply.checks import check_range
from etcdcore.apply.commands import SORT_ASCEND, SORT_BY_KEY, SORT_NONE, Range
from etcdcore.apply.scans import RangeScan
from etcdcore.errors import UNIMPLEMENTED, CoreError
from etcdcore.mvcc.revision import decode_record
from etcdcore.rpc.response_memory import ResponseMemory
from etcdcore.slicing import current_slicer
from etcdcore.types import KeyValue
from etcdcore.varint import encode_varint

RANGE_STREAM: Final = "/etcdserverpb.KV/RangeStream"
FIRST_PIECE_PAIRS: Final = 10
PIECE_PAIRS_MAX: Final = 5120
PIECE_BYTES_MAX: Final = 8 << 20
"""The size limit of one RangeStream response message. The key-value pair that crosses the limit is still included."""
_MORE: Final = b"\x18\x01"


@final
class RangeStreamService:
    """Implements KV.RangeStream. `serve_call` is the handler."""

    def __init__(self, calls: AdminCalls, piece_bytes: int, memory: ResponseMemory) -> None:
        self._memory: Final = memory
        self._calls: Final = calls
        self._piece_bytes: Final = piece_bytes

    async def serve_call(self, request: bytes, stream: CallStream) -> None:
        """Streams a range. Raises the errors of Range, and refuses custom sort orders and revision filters."""
        wanted = slow_range(request)
        calls = self._calls
        fault = check_range(wanted) or _order_fault(wanted)
        identity = checked(calls.gate.admit(stream.call, fault, wanted.serializable))
        if not wanted.serializable and not calls.member.is_current():
            await calls.admin.read_index()
        refusal = calls.gate.check_range(identity, wanted)
        if refusal is not None:
            raise refusal
        await self._send_pieces(wanted, stream)

    async def _send_pieces(self, wanted: Range, stream: CallStream) -> None:
        store = self._calls.member.store
        store.counts.range_count += 1
        header_revision = store.visible_revision
        revision = wanted.revision if wanted.revision > 0 else header_revision
        # As on etcd, a sort target without an order has no effect.
        unsorted = Range(
            wanted.key, wanted.range_end, wanted.limit, keys_only=wanted.keys_only, count_only=wanted.count_only
        )
        scan = RangeScan(unsorted, revision)
        records: list[bytes] = []
        pairs_max = FIRST_PIECE_PAIRS
        while True:
            # One pair beyond the piece shows that it is not the last.
            while not scan.is_done and self._count_piece(records, pairs_max) == len(records):
                await stream.wait_writable()
                await wait_for_memory(self._memory)
                await current_slicer().run(partial(self._read, scan, revision, records))
            count = self._count_piece(records, pairs_max)
            body = b"".join([_pair(record, wanted.keys_only) for record in records[:count]])
            del records[:count]
            if scan.is_done and not records:
                header = self._calls.headers.encode(header_revision)
                await stream.send(_piece(header + body + (_MORE if scan.more else b"") + _count(scan.count)))
                return
            await stream.send(_piece(body))
            if len(body) < self._piece_bytes // 2:
                pairs_max = min(pairs_max * 2, PIECE_PAIRS_MAX)
            elif len(body) > self._piece_bytes * 2:
                pairs_max = max(pairs_max // 2, 1)

    def _read(self, scan: RangeScan, revision: int, records: list[bytes]) -> None:
        """Appends the next key-value records of the range to `records`. Raises if `revision` has been compacted.

        The stream does not protect its revision from compaction, because a slow client must not delay a compaction.
        """
        store = self._calls.member.store
        refusal = store.check_revision(revision)
        if refusal is not None:
            raise refusal
        scan.step(store, records, STEP_BYTES)

    def _count_piece(self, records: list[bytes], pairs_max: int) -> int:
        """Returns how many of `records` fit into the next response message, given `pairs_max` and PIECE_BYTES_MAX."""
        size = 0
        for count, record in enumerate(records[:pairs_max]):
            if size >= PIECE_BYTES_MAX:
                return count
            size += len(record)
        return min(len(records), pairs_max)


class OrderUnsupported(CoreError):
    """The error for a RangeStream request with a custom sort order.

    RangeStream cannot sort, because it starts to send keys before it has read the whole range.
    """

    text = "RangeStream does not support custom sort orders"
    grpc_code = UNIMPLEMENTED


class FiltersUnsupported(CoreError):
    """The error for a RangeStream request that filters by create or mod revision. etcd refuses such a request too."""

    text = "RangeStream does not support revision filters"
    grpc_code = UNIMPLEMENTED


def _order_fault(wanted: Range) -> CoreError | None:
    if wanted.sort_order != SORT_NONE and not (wanted.sort_target == SORT_BY_KEY and wanted.sort_order == SORT_ASCEND):
        return OrderUnsupported()
    bounds = (wanted.min_mod_revision, wanted.max_mod_revision, wanted.min_create_revision, wanted.max_create_revision)
    return FiltersUnsupported() if any(bounds) else None


def _pair(record: bytes, keys_only: bool) -> bytes:
    """Encodes a stored key-value record as one element of `RangeResponse.kvs`.

    With `keys_only`, the value and the lease id are omitted, as in etcd 3.7.
    """
    if keys_only:
        pair = decode_record(record)
        record = encode_pair(KeyValue(pair.key, pair.create_revision, pair.mod_revision, pair.version, b"", 0))
    return b"\x12" + encode_varint(len(record)) + record


def _count(count: int) -> bytes:
    return b"\x20" + encode_varint(count) if count else b""


def _piece(body: bytes) -> bytes:
    """Wraps a serialized RangeResponse in a RangeStreamResponse."""
    return b"\x0a" + encode_varint(len(body)) + body
