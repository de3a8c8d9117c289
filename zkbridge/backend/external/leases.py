"""Grants, renews and revokes the sessions' leases on an external etcd.

Invariants:
1. No write of a session is sent before its lease is granted.
2. Two renewals of a lease are at least `RENEWAL_PAUSE_S` apart. To allow for that pause, callers make each lease's TTL
   longer (see `EXTERNAL_LEASE_SLACK_MS`).
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Coroutine, Iterable, Sequence
from itertools import islice
from typing import Final, final

import structlog

from etcdcore.client import Client, EtcdError
from zkbridge.backend.external.commits import ATTEMPT_TIMEOUT_S, LEASE_GONE, Commits
from zkbridge.backend.external.outbox import Outbox

_log = structlog.get_logger()

ATTEMPTS_MAX: Final = 5
RETRY_PAUSE_S: Final = 0.2
RENEWAL_PAUSE_S: Final = 4.0
RENEWAL_TIMEOUT_S: Final = 10.0
RENEWALS_MAX: Final = 500
"""The maximum number of leases in one batch of renewals. A batch succeeds or is retried as a whole.

An etcd follower forwards each renewal to its leader, so a batch of thousands would take seconds.
"""
REVOKES_AT_ONCE: Final = 16
STOP_TIMEOUT_S: Final = 1.0
_EXISTS: Final = "etcdserver: lease already exists"


@final
class Leases:
    """Grants and revokes etcd leases in background tasks of `group`, and renews leases in batches."""

    def __init__(self, client: Client, outbox: Outbox, commits: Commits, group: asyncio.TaskGroup) -> None:
        self._client: Final = client
        self._outbox: Final = outbox
        self._commits: Final = commits
        self._group: Final = group
        self._renewals: Final = client.renewals()
        self._renewed_s: Final[dict[int, float]] = {}
        """The time of the last renewal of each recently renewed lease, oldest first. `renew` skips these leases."""
        self._due: Final[dict[int, None]] = {}
        self._has_due: Final = asyncio.Event()
        self._revokes: Final = asyncio.Semaphore(REVOKES_AT_ONCE)
        self._calls: Final[set[asyncio.Task[None]]] = set()

    def grant(self, lease_id: int, ttl_s: int) -> None:
        """Starts to grant a session's lease, and holds back the session's writes until the grant has finished."""
        self._outbox.hold(lease_id)
        self._begin(self._grant(lease_id, ttl_s), "grant lease")

    def revoke(self, lease_id: int) -> None:
        """Starts to revoke a lease. If all attempts fail, the lease expires by itself."""
        self._due.pop(lease_id, None)
        self._begin(self._revoke(lease_id), "revoke lease")

    async def stop(self) -> None:
        """Waits up to `STOP_TIMEOUT_S` for the grants and revocations in flight, and cancels the rest.

        A lease that is left behind expires by itself.
        """
        if self._calls:
            await asyncio.wait(self._calls, timeout=STOP_TIMEOUT_S)
        for call in self._calls:
            call.cancel()

    def _begin(self, call: Coroutine[None, None, None], name: str) -> None:
        task = self._group.create_task(call, name=name)
        self._calls.add(task)
        task.add_done_callback(self._calls.discard)

    def renew(self, lease_ids: Sequence[int]) -> None:
        """Schedules these leases for renewal, except for leases that were renewed in the last `RENEWAL_PAUSE_S`."""
        now_s = asyncio.get_running_loop().time()
        for lease_id in lease_ids:
            if now_s - self._renewed_s.get(lease_id, 0.0) >= RENEWAL_PAUSE_S:
                self._due[lease_id] = None
        if self._due:
            self._has_due.set()

    async def serve(self) -> None:
        """Renews the scheduled leases, batch by batch, until it is cancelled."""
        try:
            while True:
                await self._has_due.wait()
                due = list(islice(self._due, RENEWALS_MAX))
                for lease_id in due:
                    del self._due[lease_id]
                if not self._due:
                    self._has_due.clear()
                await self._renew(due)
        finally:
            self._renewals.close()

    async def _renew(self, due: list[int]) -> None:
        now_s = asyncio.get_running_loop().time()
        try:
            async with asyncio.timeout(RENEWAL_TIMEOUT_S):
                await self._renewals.renew(due)
        except (EtcdError, TimeoutError) as error:
            _log.warning("leases_not_renewed", count=len(due), reason=str(error) or "no answer in time")
            for lease_id in due:
                self._due.setdefault(lease_id)
            await asyncio.sleep(RETRY_PAUSE_S * (1 + random.random()))
            self._has_due.set()
            return
        # An expired lease needs no handling here: etcd deletes its keys, and the watch reports that.
        self._record_renewal(due, now_s)

    def _record_renewal(self, lease_ids: Iterable[int], now_s: float) -> None:
        """Records that these leases were renewed at `now_s`, and discards all records older than `RENEWAL_PAUSE_S`."""
        renewed_s = self._renewed_s
        for lease_id in lease_ids:
            renewed_s.pop(lease_id, None)
            renewed_s[lease_id] = now_s
        # Discarding by age also clears the records of leases that were never granted or whose sessions have ended.
        outdated: list[int] = []
        for lease_id, since_s in renewed_s.items():
            if now_s - since_s < RENEWAL_PAUSE_S:
                break
            outdated.append(lease_id)
        for lease_id in outdated:
            del renewed_s[lease_id]

    async def _grant(self, lease_id: int, ttl_s: int) -> None:
        for attempt in range(ATTEMPTS_MAX):
            try:
                await self._client.lease_grant(ttl_s, lease_id=lease_id, timeout_s=ATTEMPT_TIMEOUT_S)
                break
            except EtcdError as error:
                if error.text == _EXISTS:
                    break  # An earlier attempt succeeded.
                if attempt + 1 == ATTEMPTS_MAX:
                    _log.warning("lease_not_granted", reason=error.text)
                    self._outbox.drop_lane(lease_id, error.text)
            await asyncio.sleep(RETRY_PAUSE_S * (1 + random.random()))
        self._record_renewal((lease_id,), asyncio.get_running_loop().time())
        self._outbox.release(lease_id)
        self._commits.schedule()

    async def _revoke(self, lease_id: int) -> None:
        async with self._revokes:
            for _ in range(ATTEMPTS_MAX):
                try:
                    await self._client.lease_revoke(lease_id, timeout_s=ATTEMPT_TIMEOUT_S)
                    return
                except EtcdError as error:
                    if error.text == LEASE_GONE:
                        return
                    reason = error.text
                await asyncio.sleep(RETRY_PAUSE_S * (1 + random.random()))
        _log.warning("lease_not_revoked", reason=reason)
