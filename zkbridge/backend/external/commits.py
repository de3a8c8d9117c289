"""Writes on their way to etcd: gathered for one turn of the loop, sent as few transactions.

Invariants:
1. At most `TRANSACTIONS_MAX` transactions are in flight; what comes meanwhile shares the next one.
2. A transaction without an answer is sent again: its guards see to it that it takes effect once.
3. A write that etcd refuses for itself (no permission, no space) does not take those along that shared its request.
4. A lost race takes along what its session wrote behind it, and nothing else: a chain that was sent flat and has lost
   is sent again nested.
5. A write counts as not applied only if etcd's error proves that, or its guards still hold after a final error.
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
"""With more in flight each carries less, and etcd pays by the transaction."""
TRANSACTIONS_UNMERGED_MAX: Final = 64
NESTED_AFTER_LOSS: Final = 100
"""Races come in swarms: so many transactions are nested from the start once a flat one has lost."""
PATIENCE_S: Final = 10.0
"""How long a write is tried, as long as ZooKeeper's followers wait for a leader (syncLimit)."""
ATTEMPT_TIMEOUT_S: Final = 6.0
"""A little more than etcd's own for a request."""
PAUSE_S: Final = 0.05
LEASE_GONE: Final = "etcdserver: requested lease not found"

HINT_NO_SPACE: Final = "etcd is at its quota: run etcdctl compact, defrag and alarm disarm (docs/etcd-cluster.md)"

_PASSING: Final = frozenset(
    {
        "etcdserver: too many requests",
        "etcdserver: invalid auth token",
        "etcdserver: revision of auth store is old",
    }
)
"""Refused without effect, and not for long. The client has renewed its token once, but somebody may change users and
roles one after the other."""


@final
class Commits:
    """`group` outlives every transaction. `look_behind` is called after answers, which may wait for a revision."""

    def __init__(
        self,
        client: Client,
        outbox: Outbox,
        is_merging: bool,
        group: asyncio.TaskGroup,
        look_behind: Callable[[], None],
    ) -> None:
        self._client: Final = client
        self._outbox: Final = outbox
        self._group: Final = group
        self._look_behind: Final = look_behind
        self._transaction_count = 0
        self._nested_count = 0
        self._transactions_max: Final = TRANSACTIONS_MAX if is_merging else TRANSACTIONS_UNMERGED_MAX
        self._is_scheduled = False
        self._is_stopped = False
        self._idle: Final = asyncio.Event()

    def submit(self, write: GuardedWrite) -> None:
        """Sent at the end of this turn of the loop, if there is room for a transaction."""
        self._outbox.submit(write)
        self.schedule()

    def schedule(self) -> None:
        """Something may go now that could not before."""
        if not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._send)

    async def stop(self) -> None:
        """What waits is dropped, what was sent is answered first."""
        self._is_stopped = True
        self._outbox.drop_all("the bridge stops")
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
        self._tell_problems()

    async def _commit(self, chains: list[Chain]) -> None:
        is_flat = self._nested_count == 0
        if not is_flat:
            self._nested_count -= 1
        await self._decide(chains, is_flat)
        self._look_behind()
        self._tell_problems()
        self._transaction_count -= 1
        if not self._transaction_count:
            self._idle.set()
        self.schedule()

    async def _decide(self, chains: list[Chain], is_flat: bool) -> None:
        """Every write of the chains hears its fate."""
        request = encode_batch(chains, is_flat)
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + PATIENCE_S
        while True:
            try:
                answer = await self._client.txn_encoded(request, ATTEMPT_TIMEOUT_S)
                break
            except EtcdError as error:
                if error.is_(NoSpace):
                    await self._settle_no_space(chains, is_flat)
                    return
                is_refused = error.was_sent and not error.may_have_applied and error.text not in _PASSING
                if is_refused and len(chains) > 1:
                    for chain in chains:
                        await self._decide([chain], is_flat)  # I3
                    return
                if error.may_have_applied:  # I5
                    self._outbox.unanswered(chains)
                if is_refused or loop.time() > deadline_s or self._is_stopped:
                    _log.error("transaction_failed", reason=error.text, writes=sum(map(len, chains)))
                    for chain in chains:
                        self._outbox.failed(chain, error.text, is_refused)
                    return
            await asyncio.sleep(PAUSE_S * (1 + random.random()))  # I2
        await self._settle(chains, answer, is_flat)

    async def _settle_no_space(self, chains: list[Chain], is_flat: bool) -> None:
        """etcd reports its quota both instead of applying a transaction and after applying it (I5)."""
        _log.error("transaction_failed", reason=NoSpace.text, writes=sum(map(len, chains)), hint=HINT_NO_SPACE)
        for chain, is_untouched in zip(chains, await self._are_untouched(chains), strict=True):
            if is_untouched and len(chains) > 1:
                await self._decide([chain], is_flat)  # I3: etcd still takes questions and deletes.
            else:
                self._outbox.failed(chain, NoSpace.text, is_untouched)

    async def _are_untouched(self, chains: list[Chain]) -> list[bool]:
        """For each chain, whether it has surely not been applied. A write breaks its own guards, and no link of a chain
        is applied without the first."""
        heads = [chain[0] for chain in chains]
        questions = [[GuardedWrite(head.guards, [], [], 0, head.token)] for head in heads]
        try:
            answer = await self._client.txn_encoded(encode_batch(questions, is_flat=True), ATTEMPT_TIMEOUT_S)
        except EtcdError as error:
            _log.warning("transaction_outcome_not_read", reason=error.text)
            return [False] * len(chains)
        _, counts = read_results(questions, answer, is_flat=True)
        return [count == 1 or not (head.puts or head.deletes) for head, count in zip(heads, counts, strict=True)]

    async def _settle(self, chains: list[Chain], answer: bytes, is_flat: bool) -> None:
        """etcd has decided. What has lost as a whole is tried link by link."""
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
            self._look_behind()
            self._nested_count = NESTED_AFTER_LOSS
            await self._decide(again, is_flat=False)  # I4

    async def _end_lease(self, write: GuardedWrite) -> None:
        """Until it is gone: its session's key says already that the session is over."""
        is_told = False
        while not self._is_stopped:
            try:
                answer = await self._client.lease_revoke(write.ends_lease, timeout_s=ATTEMPT_TIMEOUT_S)
                self._outbox.lease_ended(write, answer.header.revision)
                self._look_behind()
                return
            except EtcdError as error:
                if error.text == LEASE_GONE:
                    break  # by an attempt before, or by itself
                if not is_told:
                    is_told = True
                    _log.warning("lease_not_ended", session_id=hex_of(write.ends_lease), reason=error.text)
            await asyncio.sleep(PAUSE_S * (1 + random.random()))
        self._outbox.failed([write], "the session's lease has ended, nobody knows when", is_refused=False)

    def _tell_problems(self) -> None:
        problems, self._outbox.problems = self._outbox.problems, []
        for problem in problems:
            _log.error("write_impossible", reason=problem)
