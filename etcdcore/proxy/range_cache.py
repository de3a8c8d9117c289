"""The proxy's cache of range responses, which serves serializable reads.

A linearizable read always goes to the cluster, and its response is cached too. A write through this proxy invalidates
the entries whose key ranges overlap the write. Writes that bypass this proxy invalidate nothing, so a serializable read
may be stale, as with etcd's proxy.

Invariants:
1. The cache holds at most ENTRIES_MAX entries and BYTES_MAX bytes, requests included. The least recently used entry is
   evicted.
2. After a write through this proxy, the cache holds no overlapping response that was requested before the write ended.
"""

from collections import OrderedDict
from typing import Final, final

from etcdcore.mvcc.store import OPEN_END
from etcdcore.pb import rpc_pb2
from etcdcore.proxy.counts import ProxyCounts

ENTRIES_MAX: Final = 2048
BYTES_MAX: Final = 64 << 20
ENTRY_BYTES_MAX: Final = 1 << 20


@final
class CachedRange:
    __slots__ = ("answer", "key", "range_end")

    def __init__(self, key: bytes, range_end: bytes, answer: bytes) -> None:
        self.key: Final = key
        self.range_end: Final = range_end
        self.answer: Final = answer

    def overlaps(self, key: bytes, range_end: bytes) -> bool:
        return _is_before_end(key, self.key, self.range_end) and _is_before_end(self.key, key, range_end)


def _is_before_end(key: bytes, start: bytes, range_end: bytes) -> bool:
    if not range_end:
        return key <= start
    return range_end == OPEN_END or key < range_end


@final
class RangeCache:
    """An LRU cache of encoded range responses, keyed by auth token and request.

    The attribute `epoch` is the number of invalidations so far.
    """

    __slots__ = ("_bytes", "_counts", "_entries", "epoch")

    def __init__(self, counts: ProxyCounts) -> None:
        self._counts: Final = counts
        self._entries: Final[OrderedDict[tuple[str, bytes], CachedRange]] = OrderedDict()
        self._bytes = 0
        self.epoch = 0

    def get(self, token: str, request: rpc_pb2.RangeRequest) -> bytes | None:
        """Returns the cached response to this request for this auth token, or None."""
        found = self._entries.get((token, _request_key(request)))
        if found is None:
            self._counts.cache_misses += 1
            return None
        self._entries.move_to_end((token, _request_key(request)))
        self._counts.cache_hits += 1
        return found.answer

    def put(self, token: str, request: rpc_pb2.RangeRequest, answer: bytes, epoch: int) -> None:
        """Caches a range response, unless the response is too large or may be stale.

        Pass as `epoch` the value that `self.epoch` had when the request was sent. If a write has invalidated any key
        since then, the response is not cached.
        """
        name = (token, _request_key(request))
        if epoch != self.epoch or _size_of(name, answer) > ENTRY_BYTES_MAX:
            return
        self._remove(name)
        self._entries[name] = CachedRange(request.key, request.range_end, answer)
        self._bytes += _size_of(name, answer)
        while len(self._entries) > ENTRIES_MAX or self._bytes > BYTES_MAX:
            self._remove(next(iter(self._entries)))
        self._counts.cache_keys = len(self._entries)

    def invalidate(self, key: bytes, range_end: bytes) -> None:
        """Removes the entries that overlap a written key range."""
        self.epoch += 1
        for name in [name for name, entry in self._entries.items() if entry.overlaps(key, range_end)]:
            self._remove(name)
        self._counts.cache_keys = len(self._entries)

    def clear(self) -> None:
        self.invalidate(b"", OPEN_END)

    def _remove(self, name: tuple[str, bytes]) -> None:
        entry = self._entries.pop(name, None)
        if entry is not None:
            self._bytes -= _size_of(name, entry.answer)


def _size_of(name: tuple[str, bytes], answer: bytes) -> int:
    """Returns the size of a cache entry in bytes. `name` is the cache key: (auth token, serialized request)."""
    # The request counts twice, because the entry keeps a second copy of the request's key and range end.
    return len(name[0]) + 2 * len(name[1]) + len(answer)


def _request_key(request: rpc_pb2.RangeRequest) -> bytes:
    """Serializes the request for use in the cache key, ignoring whether the read is serializable or linearizable."""
    plain = rpc_pb2.RangeRequest()
    plain.CopyFrom(request)
    plain.serializable = True
    return plain.SerializeToString(deterministic=True)
