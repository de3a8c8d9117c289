"""Reads one page of keys from a cluster that may limit the size of a response, as etcdcore does."""

from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

from etcdcore.client import EtcdError

_RESOURCE_EXHAUSTED: Final = 8
_SHRINK_FACTOR: Final = 8

_Page = TypeVar("_Page")


async def read_page(get: Callable[..., Awaitable[_Page]], limit: int) -> _Page:
    """Calls `get` with this `limit`, and with smaller limits as long as the response is too large."""
    while True:
        try:
            return await get(limit=limit)
        except EtcdError as error:
            if error.code != _RESOURCE_EXHAUSTED or limit == 1:
                raise
        limit = max(limit // _SHRINK_FACTOR, 1)
