"""Reads all keys under a prefix page by page, at startup and after a snapshot has replaced the store."""

import asyncio
from collections.abc import Iterator
from typing import Final, final

from etcdcore import CoreError, Member, RevisionCompacted, prefix_end
from zkbridge.backend.interface import BackendError, RevisionGone, StoreEvent

STATE_PAGE: Final = 10_000
"""The number of keys in each page of `state_pages`."""


def state_pages(member: Member, prefix: bytes, revision: int) -> Iterator[list[StoreEvent]]:
    """Yields all keys under a prefix as of a revision, in key order and in pages of STATE_PAGE keys.

    The last page has fewer keys and may be empty.
    """
    key, end = prefix, prefix_end(prefix)
    while True:
        page = _read_page(member, key, end, revision, STATE_PAGE)
        yield page
        if len(page) < STATE_PAGE:
            return
        key = page[-1].key + b"\0"


@final
class Pages:
    """Iterates over the keys under a prefix as of a revision, and yields to the event loop before each page."""

    __slots__ = ("_end", "_key", "_member", "_page", "_revision")

    def __init__(self, member: Member, prefix: bytes, revision: int, page: int) -> None:
        self._member: Final = member
        self._key: bytes | None = prefix
        self._end: Final = prefix_end(prefix)
        self._revision: Final = revision
        self._page: Final = page

    def __aiter__(self) -> "Pages":
        return self

    async def __anext__(self) -> list[StoreEvent]:
        await asyncio.sleep(0)
        key = self._key
        if key is None:
            raise StopAsyncIteration
        events = _read_page(self._member, key, self._end, self._revision, self._page)
        self._key = events[-1].key + b"\0" if len(events) == self._page else None
        return events


def _read_page(member: Member, key: bytes, end: bytes, revision: int, page: int) -> list[StoreEvent]:
    pairs = member.read_page(key, end, revision, page)
    if isinstance(pairs, RevisionCompacted):
        raise RevisionGone(f"cannot load {key!r} at revision {revision}: {pairs.text}")
    if isinstance(pairs, CoreError):
        raise BackendError(f"cannot load {key!r} at revision {revision}: {pairs.text}")
    return [StoreEvent(True, kv.key, kv.value, kv.create_revision, kv.mod_revision, kv.lease) for kv in pairs]
