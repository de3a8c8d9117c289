"""Sends the writes of one event-loop iteration to etcd in as few transactions as possible, and retries failures.

Invariants:
1. At most `TRANSACTIONS_MAX` transactions are in flight. Writes that arrive meanwhile share the next transaction.
2. A transaction without a response is sent again. Its compares ensure that it is applied at most once.
3. If etcd rejects one write (no permission, no space), other sessions' writes in the same request do not fail with it.
4. If a write's compares fail, the earlier writes of its session can still succeed. To achieve that, writes that failed
   as a group are resent as nested transactions.
5. After an error, a write is reported as not applied only with proof: either the kind of error shows it, or the write's
   compares still hold.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from typing import Final, final

import structlog

from etcdcore import NoSpace
from etcdcore.client import Client, EtcdError
from zkbridge.backend.external.batches import Chain
from zkbridge.backend.external.interface import GuardedWrite
from zkbridge.backend.external.messages import encode_batch, read_results
from zkbridge.backend.external.outbox import Outbox
from zkbridge.types import hex_of

_log = structlog.get_logger()

TRANSACTIONS_MAX: Final = 4
"""The limit on transactions in flight to etcd.

A higher limit would spread the writes over more transactions, and etcd's cost grows with the number of transactions.
"""
TRANSACTIONS_UNMERGED_MAX: Final = 64
NESTED_AFTER_LOSS: Final = 100
"""After a write conflict, this many transactions nest each write inside the previous write of its session.

Nesting costs etcd more, but the writes before a conflict then succeed without being resent. That pays off for a while,
because conflicts come in bursts.
"""
WRITE_DEADLINE_S: Final = 10.0
"""How long a write is retried. ZooKeeper's followers wait equally long for their leader (syncLimit)."""
ATTEMPT_TIMEOUT_S: Final = 6.0
"""The timeout of one call to etcd. It is a little longer than etcd's own request timeout."""
PAUSE_S: Final = 0.05
LEASE_GONE: Final = "etcdserver: requested lease not found"

HINT_NO_SPACE: Final = "etcd is at its quota: run etcdctl compact, defrag and alarm disarm (docs/etcd-cluster.md)"

_TRANSIENT_ERRORS: Final = frozenset(
    {
        "etcdserver: too many requests",
        "etcdserver: invalid auth token",
        "etcdserver: revision of auth store is old",
    }
)
"""etcd's temporary errors. They guarantee that nothing was applied, so the write is retried.

The auth errors are listed although the etcd client already renews its token once. Several changes to users or roles in
a row can invalidate the new token too.
"""


@final
class Commits:
    """Sends the writes queued in `outbox` to etcd, and passes etcd's responses back to `outbox`.

    Each transaction runs as a task in `group`. The callback `check_progress` is called after each response. It should
    request a progress notification from the etcd watch if a write's result is waiting for the watch to catch up.
    """

    def __init__(
        self,
        client: Client,
        outbox: Outbox,
        is_merging: bool,
        group: asyncio.TaskGroup,
        check_progress: Callable[[], None],
    ) -> None:
        self._client: Final = client
        self._outbox: Final = outbox
        self._group: Final = group
        self._check_progress: Final = check_progress
        self._transaction_count = 0
        self._nested_count = 0
        self._transactions_max: Final = TRANSACTIONS_MAX if is_merging else TRANSACTIONS_UNMERGED_MAX
        self._is_scheduled = False
        self._is_stopped = False
        self._idle: Final = asyncio.Event()

    def submit(self, write: GuardedWrite) -> None:
        """Queues a write. It is sent after this event-loop iteration, unless too many transactions are in flight."""
        self._outbox.submit(write)
        self.schedule()

    def schedule(self) -> None:
        """Schedules an attempt to send the waiting writes in the next event-loop iteration."""
        if not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._send)

    async def stop(self) -> None:
        """Drops the waiting writes, and waits for the outcomes of the transactions in flight."""
        self._is_stopped = True
        self._outbox.drop_all("the server is stopping")
        while self._transaction_count:
            self._idle.clear()
            await self._idle.wait()

    def _send(self) -> None:
        self._is_scheduled = False
        while self._transaction_count < self._transactions_max and not self._is_stopped:
            chains = self._outbox.take()
            if not chains:
                break
            self._transaction_count += 1
            self._group.create_task(self._commit(chains), name="transaction")
        self._log_problems()

    async def _commit(self, chains: list[Chain]) -> None:
        is_flat = self._nested_count == 0
        if not is_flat:
            self._nested_count -= 1
        await self._decide(chains, is_flat)
        self._check_progress()
        self._log_problems()
        self._transaction_count -= 1
        if not self._transaction_count:
            self._idle.set()
        self.schedule()

    async def _decide(self, chains: list[Chain], is_flat: bool) -> None:
        """Sends one transaction to etcd, with retries, and then records each write's result in the write queue.

        Each item of `chains` is one session's writes. If `is_flat`, a session's writes succeed or fail together.
        """
        request = encode_batch(chains, is_flat)
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + WRITE_DEADLINE_S
        while True:
            try:
                answer = await self._client.txn_encoded(request, ATTEMPT_TIMEOUT_S)
                break
            except EtcdError as error:
                if error.is_(NoSpace):
                    await self._settle_no_space(chains, is_flat)
                    return
                is_refused = error.was_sent and not error.may_have_applied and error.text not in _TRANSIENT_ERRORS
                if is_refused and len(chains) > 1:
                    for chain in chains:
                        await self._decide([chain], is_flat)  # invariant 3
                    return
                if error.may_have_applied:  # invariant 5
                    self._outbox.unanswered(chains)
                if is_refused or loop.time() > deadline_s or self._is_stopped:
                    _log.error("transaction_failed", reason=error.text, writes=sum(map(len, chains)))
                    for chain in chains:
                        self._outbox.failed(chain, error.text, is_refused)
                    return
            await asyncio.sleep(PAUSE_S * (1 + random.random()))  # invariant 2
        await self._settle(chains, answer, is_flat)

    async def _settle_no_space(self, chains: list[Chain], is_flat: bool) -> None:
        """Finds out which writes were applied after etcd reported that its quota is exceeded (invariant 5).

        etcd may return that error whether or not it has applied the transaction.
        """
        _log.error("transaction_failed", reason=NoSpace.text, writes=sum(map(len, chains)), hint=HINT_NO_SPACE)
        for chain, is_untouched in zip(chains, await self._are_untouched(chains), strict=True):
            if is_untouched and len(chains) > 1:
                await self._decide([chain], is_flat)  # invariant 3: etcd still accepts reads and deletes.
            else:
                self._outbox.failed(chain, NoSpace.text, is_untouched)

    async def _are_untouched(self, chains: list[Chain]) -> list[bool]:
        """Returns, for each session's list of writes, whether etcd has certainly applied none of them.

        It is enough to check that the first write's compares still hold. Applying a write makes its own compares fail,
        and no later write is applied without the first.
        """
        heads = [chain[0] for chain in chains]
        checks = [[GuardedWrite(head.guards, [], [], 0, head.token)] for head in heads]
        try:
            answer = await self._client.txn_encoded(encode_batch(checks, is_flat=True), ATTEMPT_TIMEOUT_S)
        except EtcdError as error:
            _log.warning("transaction_outcome_not_read", reason=error.text)
            return [False] * len(chains)
        _, counts = read_results(checks, answer, is_flat=True)
        return [count == 1 or not (head.puts or head.deletes) for head, count in zip(heads, counts, strict=True)]

    async def _settle(self, chains: list[Chain], answer: bytes, is_flat: bool) -> None:
        """Decodes etcd's response to a transaction, and records the result of each write.

        Each item of `chains` is one session's writes. If `is_flat`, they were sent as an all-or-nothing group, so one
        conflict fails them all. A failed group is sent again as nested transactions, which lets the writes before the
        conflict succeed.
        """
        revision, counts = read_results(chains, answer, is_flat)
        again: list[Chain] = []
        if is_flat and 0 in counts:
            results = list(zip(chains, counts, strict=True))
            again = [chain for chain, count in results if not count and len(chain) > 1]
            results = [(chain, count) for chain, count in results if count or len(chain) == 1]
            chains, counts = [chain for chain, _ in results], [count for _, count in results]
        for write in self._outbox.answered(chains, counts, revision):
            self._group.create_task(self._end_lease(write), name="end lease")
        if again:
            self._check_progress()
            self._nested_count = NESTED_AFTER_LOSS
            await self._decide(again, is_flat=False)  # invariant 4

    async def _end_lease(self, write: GuardedWrite) -> None:
        """Revokes the lease of a session whose key already marks it as closed, and retries until the lease is gone."""
        is_logged = False
        while not self._is_stopped:
            try:
                answer = await self._client.lease_revoke(write.ends_lease, timeout_s=ATTEMPT_TIMEOUT_S)
                self._outbox.lease_ended(write, answer.header.revision)
                self._check_progress()
                return
            except EtcdError as error:
                if error.text == LEASE_GONE:
                    break  # An earlier attempt revoked it, or it expired.
                if not is_logged:
                    is_logged = True
                    _log.warning("lease_not_ended", session_id=hex_of(write.ends_lease), reason=error.text)
            await asyncio.sleep(PAUSE_S * (1 + random.random()))
        self._outbox.failed([write], "the session's lease was revoked at an unknown revision", is_refused=False)

    def _log_problems(self) -> None:
        problems, self._outbox.problems = self._outbox.problems, []
        for problem in problems:
            _log.error("write_impossible", reason=problem)
