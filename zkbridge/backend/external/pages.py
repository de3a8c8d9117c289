"""Reads keys from etcd page by page. If the cluster rejects a page as too large, a smaller page is requested.

An etcdcore cluster, for example, limits the size of its responses.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import Final, TypeVar

import structlog

from etcdcore import RevisionCompacted, prefix_end
from etcdcore.client import Client, EtcdError, KeyValue
from zkbridge.backend.interface import BackendError, RevisionGone, StoreEvent

_log = structlog.get_logger()

PAGE_BYTES: Final = 4 << 20
"""The target size in bytes of one page of keys read from etcd. The number of keys requested is adjusted to reach it."""
PAGE_KEYS_MIN: Final = 16
LOAD_LOG_INTERVAL_S: Final = 2.0
"""The interval between the log lines that report the progress of a long load."""
PAGE_TIMEOUT_S: Final = 30.0
_RESOURCE_EXHAUSTED: Final = 8
_SHRINK_FACTOR: Final = 8

_Page = TypeVar("_Page")


class LoadError(BackendError):
    """A page of the tree could not be read."""


async def load_pages(client: Client, prefix: bytes, revision: int, page: int) -> AsyncIterator[list[StoreEvent]]:
    """Yields the keys at one revision, in pages of about `PAGE_BYTES` and at most `page` keys."""
    key, end = prefix, prefix_end(prefix)
    limit = PAGE_KEYS_MIN
    count = 0
    logged_s = asyncio.get_running_loop().time()
    while True:
        try:
            get = partial(client.get, key, range_end=end, revision=revision, timeout_s=PAGE_TIMEOUT_S)
            answer = await read_page(get, limit)
        except EtcdError as error:
            kind = RevisionGone if error.text == RevisionCompacted.text else LoadError
            raise kind(f"the tree can't be read at revision {revision}: {error.text}") from error
        events = [event_of_pair(pair) for pair in answer.kvs]
        count += len(events)
        yield events
        if not answer.more:
            return
        key = events[-1].key + b"\0"
        size = answer.ByteSize()
        limit = min(max(len(events) * PAGE_BYTES // max(size, 1), PAGE_KEYS_MIN), limit * 4, page)
        now_s = asyncio.get_running_loop().time()
        if now_s - logged_s > LOAD_LOG_INTERVAL_S:
            logged_s = now_s
            _log.info("tree_loading", keys=count, keys_left=answer.count - len(events), revision=revision)


def event_of_pair(pair: KeyValue, is_put: bool = True) -> StoreEvent:
    return StoreEvent(is_put, pair.key, pair.value, pair.create_revision, pair.mod_revision, pair.lease, pair.version)


async def read_page(get: Callable[..., Awaitable[_Page]], limit: int) -> _Page:
    """Calls `get` with this `limit`, and with smaller limits as long as the response is too large."""
    while True:
        try:
            return await get(limit=limit)
        except EtcdError as error:
            if error.code != _RESOURCE_EXHAUSTED or limit == 1:
                raise
        limit = max(limit // _SHRINK_FACTOR, 1)
