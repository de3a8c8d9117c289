"""The names of the bridges on one tree: numbers, each a key under its bridge's own lease.

Invariants:
1. A name is put only where there is none, so no two bridges have the same one.
2. A bridge whose lease has ended (it was cut off for longer) takes its name back before anybody else, or it ends.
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
from zkbridge.backend.external.interface import BRIDGES_MAX, ExternalStoreListener, is_bridge_name
from zkbridge.backend.interface import BackendError

_log = structlog.get_logger()

BRIDGE_LEASE_S: Final = 10
"""How long after a bridge's end the others begin to count for its sessions."""
LOOK_PAUSE_S: Final = 2.0
TIMEOUT_S: Final = 3.0
_KIND: Final = b"b"


async def read_live_bridges(client: Client, prefix: bytes, timeout_s: float) -> frozenset[str]:
    """The names of the bridges that serve the tree below the prefix. Raises EtcdError."""
    stem = prefix + _KIND
    answer = await client.get(stem + b"0", range_end=prefix_end(stem + b"9"), keys_only=True, timeout_s=timeout_s)
    names = (pair.key[len(stem) :] for pair in answer.kvs)
    return frozenset(name.decode() for name in names if is_bridge_name(name))


@final
class Names:
    """This bridge's name, and who else lives."""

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
        """Raises BackendError if all are taken; otherwise goes on until etcd answers."""
        while True:
            try:
                taken = {int(name) for name in await self._look()}
                free = sorted(set(range(1, BRIDGES_MAX + 1)) - taken)
                if not free:
                    raise BackendError(f"{BRIDGES_MAX} bridges serve this tree already, and none more can")
                # Not the least: one that was cut off shall find its name free when it comes back.
                self._name = random.choice(free)
                if await self._put_name():
                    self._tell(frozenset((*await self._look(), str(self._name))))
                    return self._name
            except EtcdError as error:
                _log.warning("bridge_name_not_claimed", reason=error.text)
                self._lease_id = 0  # A name may be on it, and shall go with it.
            await asyncio.sleep(random.random())

    async def serve(self) -> None:
        """Long-lived, once there is a name: keeps it, and looks who else lives."""
        try:
            while True:
                await asyncio.sleep(LOOK_PAUSE_S)
                try:
                    async with asyncio.timeout(TIMEOUT_S):
                        is_gone = bool(await self._renewals.renew([self._lease_id]))
                    live = await self._look()
                    if self._is_leaving:
                        return
                    if is_gone:
                        self._lease_id = 0
                    if (is_gone or str(self._name) not in live) and not await self._put_name():
                        raise BackendError(
                            f"bridge {self._name} was cut off from etcd for more than {BRIDGE_LEASE_S} s, and another "
                            "bridge has its name by now; start it again"
                        )  # I2
                    self._tell(live | {str(self._name)})
                except (EtcdError, TimeoutError) as error:
                    _log.warning("bridge_name_not_renewed", reason=str(error) or "no answer in time")
        finally:
            self._renewals.close()

    async def _put_name(self) -> bool:
        """False if another bridge has it (I1). An attempt before this one may have got through: its lease tells."""
        if not self._lease_id:
            self._lease_id = (await self._client.lease_grant(BRIDGE_LEASE_S, timeout_s=TIMEOUT_S)).ID
        key = self._prefix + _KIND + str(self._name).encode()
        version = zkbridge.__version__.encode()
        value = b"\x1a" + bytes((len(version),)) + version  # keyspace.v1.Bridge.version
        is_free = [create_revision(key, "==", 0)]
        ours = put(key, value, lease=self._lease_id)
        answer = await self._client.txn(is_free, [ours], [get(key)], timeout_s=TIMEOUT_S)
        return answer.succeeded or answer.responses[0].response_range.kvs[0].lease == self._lease_id

    async def _look(self) -> frozenset[str]:
        return await read_live_bridges(self._client, self._prefix, TIMEOUT_S)

    def _tell(self, live: frozenset[str]) -> None:
        if live != self._live:
            self._live = live
            self._listener.bridges_changed(live)

    async def leave(self) -> None:
        """The others need not wait for the lease to end."""
        self._is_leaving = True
        if self._lease_id:
            try:
                await self._client.lease_revoke(self._lease_id, timeout_s=TIMEOUT_S)
            except EtcdError as error:
                _log.info("bridge_name_left_behind", reason=error.text)
