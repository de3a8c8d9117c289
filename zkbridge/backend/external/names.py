"""Gives each server that shares a tree in etcd a unique name, and tracks which of these servers are running.

A name is a number. It is stored as an etcd key that is attached to the server's own lease.

Invariants:
1. A name's key is put only if the key does not exist, so no two servers have the same name.
2. A server whose lease has expired, for example during a partition, claims the same name again. The server stops if
   another server has taken that name.
"""

from __future__ import annotations

import asyncio
import random
from typing import Final, final

import structlog

import zkbridge
from etcdcore import prefix_end
from etcdcore.client import Client, EtcdError
from etcdcore.client.requests import create_revision, get, put
from zkbridge.backend.external.interface import ExternalStoreListener
from zkbridge.backend.interface import BRIDGES_MAX, BackendError, is_bridge_name

_log = structlog.get_logger()

BRIDGE_LEASE_S: Final = 10
"""The TTL of the etcd lease that shows that a server is alive.

When a dead server's lease expires, the other servers start the timeouts of that server's sessions.
"""
POLL_INTERVAL_S: Final = 2.0
TIMEOUT_S: Final = 3.0
_KIND: Final = b"b"


async def read_live_bridges(client: Client, prefix: bytes, timeout_s: float) -> frozenset[str]:
    """Returns the names of the running servers of the tree under `prefix`. Raises EtcdError."""
    stem = prefix + _KIND
    answer = await client.get(stem + b"0", range_end=prefix_end(stem + b"9"), keys_only=True, timeout_s=timeout_s)
    names = (pair.key[len(stem) :] for pair in answer.kvs)
    return frozenset(name.decode() for name in names if is_bridge_name(name))


@final
class Names:
    """Registers this server in etcd under a unique number (its name), and reports which servers are running."""

    def __init__(self, client: Client, prefix: bytes, listener: ExternalStoreListener) -> None:
        self._client: Final = client
        self._prefix: Final = prefix
        self._listener: Final = listener
        self._renewals: Final = client.renewals()
        self._name = 0
        self._lease_id = 0
        self._is_leaving = False
        self._live: frozenset[str] = frozenset()

    async def claim(self) -> int:
        """Claims an unused server number, retrying until etcd responds. Raises BackendError if all are taken."""
        while True:
            try:
                taken = {int(name) for name in await self._read_live()}
                free = sorted(set(range(1, BRIDGES_MAX + 1)) - taken)
                if not free:
                    raise BackendError(f"{BRIDGES_MAX} servers already serve this tree, which is the limit")
                # A random choice makes it likely that a partitioned server finds its name free when it reconnects.
                self._name = random.choice(free)
                if await self._put_name():
                    self._report_live(frozenset((*await self._read_live(), str(self._name))))
                    return self._name
            except EtcdError as error:
                _log.warning("bridge_name_not_claimed", reason=error.text)
                self._lease_id = 0  # The old lease may hold a name, which must expire with it.
            await asyncio.sleep(random.random())

    async def serve(self) -> None:
        """Keeps this server's registration in etcd alive and polls for the running servers, until `leave` is called."""
        try:
            while True:
                await asyncio.sleep(POLL_INTERVAL_S)
                try:
                    async with asyncio.timeout(TIMEOUT_S):
                        is_gone = bool(await self._renewals.renew([self._lease_id]))
                    live = await self._read_live()
                    if self._is_leaving:
                        return
                    if is_gone:
                        self._lease_id = 0
                    if (is_gone or str(self._name) not in live) and not await self._put_name():
                        raise BackendError(
                            f"server {self._name} had no contact with etcd for over {BRIDGE_LEASE_S} s, and another "
                            "server has taken its name; restart it"
                        )  # invariant 2
                    self._report_live(live | {str(self._name)})
                except (EtcdError, TimeoutError) as error:
                    _log.warning("bridge_name_not_renewed", reason=str(error) or "no answer in time")
        finally:
            self._renewals.close()

    async def _put_name(self) -> bool:
        """Puts the etcd key that reserves this server's number. Returns False if another server has that number.

        If the key already exists, its lease shows whether this server put it in an earlier attempt.
        """
        if not self._lease_id:
            self._lease_id = (await self._client.lease_grant(BRIDGE_LEASE_S, timeout_s=TIMEOUT_S)).ID
        key = self._prefix + _KIND + str(self._name).encode()
        version = zkbridge.__version__.encode()
        value = b"\x1a" + bytes((len(version),)) + version  # keyspace.v1.Bridge.version
        is_free = [create_revision(key, "==", 0)]
        ours = put(key, value, lease=self._lease_id)
        answer = await self._client.txn(is_free, [ours], [get(key)], timeout_s=TIMEOUT_S)
        return answer.succeeded or answer.responses[0].response_range.kvs[0].lease == self._lease_id

    async def _read_live(self) -> frozenset[str]:
        return await read_live_bridges(self._client, self._prefix, TIMEOUT_S)

    def _report_live(self, live: frozenset[str]) -> None:
        if live != self._live:
            self._live = live
            self._listener.bridges_changed(live)

    async def leave(self) -> None:
        """Removes this server's registration from etcd, so that other servers need not wait for its lease to expire."""
        self._is_leaving = True
        if self._lease_id:
            try:
                await self._client.lease_revoke(self._lease_id, timeout_s=TIMEOUT_S)
            except EtcdError as error:
                _log.info("bridge_name_left_behind", reason=error.text)
