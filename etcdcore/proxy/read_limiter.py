"""Limits the proxy's concurrent calls to the cluster, so that their responses cannot exhaust the proxy's memory.

The size of a response is not known in advance, so only a few calls that may return many key-value pairs run at once.
Such a call waits if the responses already in memory are too large. A call also waits while its client is not reading
earlier responses.
"""

import asyncio
from collections.abc import Callable
from typing import Final, final
from weakref import WeakValueDictionary

from etcdcore.api.calls.response_queue import POLL_S, wait_for_memory
from etcdcore.api.calls.tasks import UnaryHandler
from etcdcore.api.codec.generated import parse
from etcdcore.api.codec.kv import decode_delete_range, decode_put, decode_range
from etcdcore.api.codec.txn import decode_txn
from etcdcore.api.kv.service import DELETE_RANGE, PUT, RANGE, TXN
from etcdcore.api.lease.service import TIME_TO_LIVE
from etcdcore.apply.demands import MANY_PAIRS, count_read_pairs
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.calls import Call
from etcdcore.rpc.response_memory import ResponseMemory

FEW_PAIRS: Final = 2
SMALL_CALLS_MAX: Final = 64
LARGE_CALLS_MAX: Final = 4


def _count_range(message: bytes) -> int:
    wanted = decode_range(message)
    if wanted.count_only:
        return 0
    return min(count_read_pairs(wanted), wanted.limit if wanted.limit > 0 else MANY_PAIRS)


_COUNT_PAIRS: Final[dict[str, Callable[[bytes], int]]] = {
    RANGE: _count_range,
    PUT: lambda message: count_read_pairs(decode_put(message)),
    DELETE_RANGE: lambda message: count_read_pairs(decode_delete_range(message)),
    TXN: lambda message: count_read_pairs(decode_txn(message)),
    TIME_TO_LIVE: lambda message: MANY_PAIRS if parse(rpc_pb2.LeaseTimeToLiveRequest, message).keys else 0,
}


@final
class ReadLimiter:
    """Limits how many calls that return key-value pairs the proxy has in flight to the cluster.

    Calls that return few pairs have a separate limit, so that they need not wait for calls with large responses.
    """

    def __init__(self, memory: ResponseMemory) -> None:
        self._memory: Final = memory
        self._small: Final = asyncio.Semaphore(SMALL_CALLS_MAX)
        self._large: Final = asyncio.Semaphore(LARGE_CALLS_MAX)
        self._queue_locks: Final[WeakValueDictionary[tuple[int, bool], asyncio.Lock]] = WeakValueDictionary()
        """Locks that keep one client connection from starving the others, by (connection id, is a large read).

        A call holds its lock while it waits in the queue for forwarding. So each connection has at most one small and
        one large read queued.
        """

    def limit(self, path: str, handler: UnaryHandler) -> UnaryHandler:
        """Returns `handler` wrapped in the concurrency limit, or unchanged if the method returns no keys or values."""
        count_pairs = _COUNT_PAIRS.get(path)
        if count_pairs is None:
            return handler

        async def limited(message: bytes, call: Call) -> bytes:
            pair_count = count_pairs(message)
            if not pair_count:
                return await handler(message, call)
            is_large = pair_count > FEW_PAIRS
            slots = await self._acquire(call, is_large)
            try:
                if is_large:
                    await wait_for_memory(self._memory)
                return await handler(message, call)
            finally:
                slots.release()

        return limited

    async def _acquire(self, call: Call, is_large: bool) -> asyncio.Semaphore:
        slots = self._large if is_large else self._small
        async with self._queue_locks.setdefault((call.connection_id(), is_large), asyncio.Lock()):
            while call.is_backlogged():  # noqa: ASYNC110  # A connection does not report the end of its backlog.
                await asyncio.sleep(POLL_S)
            await slots.acquire()
        return slots
