"""Copies a ZooKeeper tree between two stores, each of which is a data directory or an etcd cluster.

Invariants:
1. The target's schema version key holds no valid version until the copy is complete, so no server serves a partial
   tree.
2. At the end, source and target are read again, each at one revision, and compared.
3. The source is checked before the target is opened. A source directory is checked before a store is started on it.
4. Each error message says what state the target is in. It suggests deleting the target only if the target is marked as
   an unfinished copy.
"""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Final, final

from etcdcore import (
    EngineError,
    Member,
    MemberConfig,
    ServerConfig,
    StartError,
    StorageError,
    check_data_dir,
    prefix_end,
    start_etcd,
)
from etcdcore.client import Client, EtcdError
from etcdcore.client.requests import create_revision, put
from zkbridge.backend.external.endpoints import open_cluster
from zkbridge.backend.external.names import read_live_bridges
from zkbridge.backend.external.pages import read_page
from zkbridge.backend.interface import BackendError

PAGE_KEYS: Final = 500
PUTS_MAX: Final = 100
"""The number of puts in one transaction. etcd's default limit is 128."""
BYTES_MAX: Final = 1 << 20
TIMEOUT_S: Final = 30.0
_FORMAT: Final = b"format"
_UNFINISHED: Final = b""
"""The value of the target's schema version key during a copy. It keeps servers from starting on a partial tree."""

ValueMapper = Callable[[bytes, bytes, int], bytes | None]
"""A function of (key without the prefix, value, lease) that returns the value to copy, or None to skip the key."""
Report = Callable[[str], None]


@final
class TreeLocation:
    """The source or target of a copy: a data directory or a cluster's endpoints, and the tree's key prefix."""

    def __init__(
        self,
        directory: Path | None,
        endpoints: tuple[str, ...],
        login: tuple[str, str],
        certificates: tuple[str, str, str] | None,
        prefix: bytes,
    ) -> None:
        self._directory: Final = directory
        self._endpoints: Final = endpoints
        self._login: Final = login
        self._certificates: Final = certificates
        self.prefix: Final = prefix

    def __str__(self) -> str:
        return str(self._directory) if self._directory is not None else ",".join(self._endpoints)

    async def check_source(self) -> None:
        """Raises BackendError if this location is a data directory that is unreadable or belongs to an ensemble."""
        if self._directory is None:
            return
        try:
            check_data_dir(self._directory)
            member = Member.open(MemberConfig(self._directory))
        except (StorageError, EngineError) as error:
            raise BackendError(f"nothing was copied: {error}") from error
        is_alone = member.is_alone
        await member.stop()
        if not is_alone:
            raise BackendError(
                f"nothing was copied: {self} belongs to a member of an ensemble, which cannot serve alone; "
                "copy the directory, start the server on it once with its own settings and --force-new-cluster, and "
                "give that directory as --from"
            )

    def hint_unfinished(self) -> str:
        """Returns the advice for an operator who finds an unfinished copy at this location."""
        if self._directory is not None:
            return "copy to a new directory"
        return f"if no copy is running, delete it with `etcdctl del --prefix {self.prefix.decode()}` and copy again"

    @asynccontextmanager
    async def open(self) -> AsyncIterator[Client]:
        """Yields an etcd client for this location, and keeps a data directory locked meanwhile. Raises StartError."""
        if self._directory is not None:
            config = ServerConfig(data_dir=str(self._directory), listen_client_urls=(), quota_backend_bytes=-1)
            async with start_etcd(config) as etcd:
                yield etcd.client
            return
        async with open_cluster(self._endpoints, self._login, self._certificates, TIMEOUT_S) as client:
            yield client


async def copy_tree(
    source: TreeLocation, target: TreeLocation, map_value: ValueMapper, final_format: bytes, report: Report
) -> None:
    """Copies the tree and verifies the copy. Raises BackendError.

    `map_value` converts or skips each key's value. `final_format` is the schema version that the source must have, and
    that the complete copy gets. `report` is called with progress messages.
    """
    await source.check_source()  # invariant 3
    try:
        async with source.open() as source_client:
            old_revision = await _check_tree(source_client, source, final_format)
            async with target.open() as target_client:
                await _claim(target_client, target)
                count = await _copy_and_compare(source_client, source, target_client, target, map_value, report)
                new_revision = await _mark_complete(target_client, target, final_format)
    except StartError as error:
        raise BackendError(f"nothing was copied: {error}") from error
    report(f"{count} keys copied and compared")
    if new_revision < old_revision:
        report(f"zxids restart at {new_revision:#x}, below {old_revision:#x}: restart every ZooKeeper client")


async def _check_tree(source_client: Client, source: TreeLocation, final_format: bytes) -> int:
    """Returns the source's revision. Raises BackendError unless the source holds a complete tree that is not in use."""
    try:
        found = await source_client.get(source.prefix + _FORMAT)
        bridges = await read_live_bridges(source_client, source.prefix, TIMEOUT_S)
    except EtcdError as error:
        raise BackendError(f"nothing was copied: {source} cannot be read: {error.text}") from error
    if not found.kvs:
        raise BackendError(f"{source} has no tree below {source.prefix.decode()}")
    if found.kvs[0].value == _UNFINISHED:
        raise BackendError(f"{source} holds an unfinished copy below {source.prefix.decode()}, not a complete tree")
    if found.kvs[0].value != final_format:
        raise BackendError(f"{source} holds a tree whose schema version this program does not know")
    if bridges:
        raise BackendError(f"{len(bridges)} servers still serve the tree in {source}: stop them first")
    return found.header.revision


async def _claim(target_client: Client, target: TreeLocation) -> None:
    """Marks the target as an unfinished copy. Raises BackendError if the target has any key under its prefix.

    If two copies to the same target start together, only one succeeds.
    """
    key = target.prefix + _FORMAT
    try:
        taken = await target_client.get(target.prefix, prefix=True, count_only=True)
        if (
            not taken.count
            and (await target_client.txn([create_revision(key, "==", 0)], [put(key, _UNFINISHED)])).succeeded
        ):
            return
        found = await target_client.get(key)
    except EtcdError as error:
        raise BackendError(f"nothing was copied: {target} cannot be written: {error.text}") from error
    below = f"below {target.prefix.decode()} already"
    if found.kvs and found.kvs[0].value == _UNFINISHED:
        raise BackendError(f"{target} holds an unfinished copy {below}: {target.hint_unfinished()}")
    what = "a complete tree" if found.kvs else "other data"
    raise BackendError(f"{target} holds {what} {below} ({taken.count} keys): give another --to or --to-prefix")


async def _copy_and_compare(
    source_client: Client,
    source: TreeLocation,
    target_client: Client,
    target: TreeLocation,
    map_value: ValueMapper,
    report: Report,
) -> int:
    try:
        count = await _copy(source_client, source, target_client, target, map_value, report)
        if await _digest(source_client, source, map_value) == await _digest(target_client, target, map_value):
            return count
        reason = f"it differs from {source}, so one of them was written meanwhile"
    except EtcdError as error:
        reason = error.text
    raise BackendError(f"the copy in {target} is unfinished: {reason}; {target.hint_unfinished()}")


async def _mark_complete(target_client: Client, target: TreeLocation, final_format: bytes) -> int:
    """Writes the schema version `final_format`, which marks the copy as complete. Returns the target's revision."""
    key = target.prefix + _FORMAT
    try:
        return (await target_client.put(key, final_format)).header.revision
    except EtcdError as error:
        reason = error.text
    # The put may have been applied despite the error.
    try:
        found = await target_client.get(key)
        if found.kvs and found.kvs[0].value == final_format:
            return found.header.revision
    except EtcdError as error:
        reason += f", then {error.text}"
    raise BackendError(
        f"all keys were copied to {target} and compared, but the last write, which marks the copy as complete, was not "
        f"confirmed ({reason}); run the same command again to see whether it was applied"
    )


async def _copy(
    source_client: Client,
    source: TreeLocation,
    target_client: Client,
    target: TreeLocation,
    map_value: ValueMapper,
    report: Report,
) -> int:
    count = size = 0
    puts = []
    async for key, value in _read(source_client, source, map_value):
        puts.append(put(target.prefix + key, value))
        size += len(key) + len(value)
        if len(puts) == PUTS_MAX or size > BYTES_MAX // 2:
            await target_client.txn([], puts)
            count += len(puts)
            puts, size = [], 0
            if count % 100_000 < PUTS_MAX:
                report(f"{count} keys so far")
    if puts:
        await target_client.txn([], puts)
    return count + len(puts)


async def _digest(client: Client, location: TreeLocation, map_value: ValueMapper) -> str:
    """Returns a SHA-256 digest of the keys and values that a copy includes."""
    digest = hashlib.sha256()
    async for key, value in _read(client, location, map_value):
        digest.update(b"%d %d " % (len(key), len(value)) + key + value)
    return digest.hexdigest()


async def _read(client: Client, location: TreeLocation, map_value: ValueMapper) -> AsyncIterator[tuple[bytes, bytes]]:
    """Yields the keys and values that a copy includes, in key order and as of one revision."""
    key, end = location.prefix, prefix_end(location.prefix)
    revision = 0
    limit = PAGE_KEYS
    while True:
        answer = await read_page(partial(client.get, key, range_end=end, revision=revision), limit)
        limit = min(2 * len(answer.kvs), PAGE_KEYS)
        revision = revision or answer.header.revision
        for pair in answer.kvs:
            name = pair.key[len(location.prefix) :]
            value = map_value(name, pair.value, pair.lease)
            if value is not None:
                yield name, value
        if not answer.more:
            return
        key = answer.kvs[-1].key + b"\0"
