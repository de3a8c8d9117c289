"""Jobs that build large KV responses in small steps. `calls.response_queue` schedules the jobs.

Invariants:
1. A response reflects one revision. A running job pins that revision, so that compaction removes nothing that the job
   needs.
2. If a Raft snapshot replaces the store and lacks the pinned revision, a read restarts. A write that was already
   applied fails with an error which says that only the response is lost.
3. No response exceeds `response_bytes_max`. The size of a write's response is computed before the write is proposed,
   and the write is refused if the response is too large. If the response exceeds the limit only at apply time, the
   error states that the write was applied.
"""

from abc import abstractmethod
from collections.abc import Callable
from typing import Final, final

from etcdcore.api.calls.gate import Gate, Identity
from etcdcore.api.calls.response_queue import ResponseJob, ResponseQueue
from etcdcore.api.codec.header import Headers
from etcdcore.api.kv.response_builder import ResponseBuilder
from etcdcore.api.kv.write_pacer import WritePacer
from etcdcore.api.settings import ApiSettings
from etcdcore.apply.commands import DeleteRange, Op, Put, Range, Txn
from etcdcore.apply.demands import has_changed
from etcdcore.apply.results import OpResult
from etcdcore.apply.scans import KEY_COST, CompareScan
from etcdcore.apply.txn import ChosenBranch, check
from etcdcore.errors import AppliedResponseLost, AppliedResponseTooLarge, CoreError, ResponseTooLarge, RevisionInFuture
from etcdcore.member.member import Member
from etcdcore.mvcc.store import Store
from etcdcore.rpc.calls import Call


@final
class KvContext:
    """The objects that a member's KV and Lease handlers share, such as the settings and the large-response queue."""

    __slots__ = ("gate", "headers", "member", "pacer", "queue", "settings")

    def __init__(
        self, member: Member, gate: Gate, headers: Headers, settings: ApiSettings, queue: ResponseQueue
    ) -> None:
        self.member: Final = member
        self.gate: Final = gate
        self.headers: Final = headers
        self.settings: Final = settings
        self.queue: Final = queue
        self.pacer: Final = WritePacer()


class _KvJob(ResponseJob):
    """Builds one large KV response in steps, at one revision, which the job protects from compaction."""

    __slots__ = ("_store", "builder", "context", "revision")

    def __init__(self, context: KvContext, call: Call) -> None:
        super().__init__(call)
        self.context: Final = context
        self.revision = 0
        self.builder: ResponseBuilder | None = None
        self._store: Store | None = None

    @abstractmethod
    def prepare(self, store: Store, budget: int) -> int:
        """Does the work that precedes building the response, such as checking permissions or evaluating compares.

        The method is called repeatedly, until it either sets `self.builder` or fails the call. `budget` is roughly the
        number of bytes that one call may read. Returns the unused part of the budget.
        """

    def begin(self) -> None:
        """Called each time the job starts building its response from the beginning. Does nothing by default.

        A subclass may override this method, and may fail the gRPC call in it. It runs before `prepare`.
        """
        return

    def keeps_pairs(self) -> bool:
        return True

    def finish(self, builder: ResponseBuilder) -> None:
        self.call.reply_in_parts(builder.parts())

    def step(self, budget: int) -> int:
        store = self.context.member.store
        if store is not self._store:
            self._move_to(store)
        if self.builder is None and not self.call.is_done:
            budget = self.prepare(store, budget)
        builder = self.builder
        if builder is None or self.call.is_done:
            return 0
        store.pins[self] = builder.oldest_revision  # Invariant 1.
        builder.step(store, budget, self.keeps_pairs())
        if max(builder.size_bytes, builder.sort_bytes) > self.context.settings.response_bytes_max:  # Invariant 3.
            self.call.refuse(AppliedResponseTooLarge() if self.is_applied() else ResponseTooLarge())
        elif builder.is_done:
            self.finish(builder)
        return builder.sort_bytes + (builder.size_bytes if self.keeps_pairs() else 0)

    def _move_to(self, store: Store) -> None:
        former = self._store
        if former is not None:
            pinned = former.pins[self]
            if store.compacted_revision <= pinned and self.revision <= store.current_revision:
                store.pins[self] = former.pins.pop(self)
                self._store = store
                return
            self.reset()  # Invariant 2.
            if self.is_applied():
                self.call.refuse(AppliedResponseLost())
                return
        self._store = store
        self.revision = store.current_revision
        store.pins[self] = self.revision
        self.begin()

    def reset(self) -> None:
        if self._store is not None:
            del self._store.pins[self]
        self._store = None
        self.builder = None

    def delays_compaction(self) -> bool:
        store = self._store
        return store is not None and store.compaction is not None and store.pins[self] < store.compacted_revision

    def new_builder(self) -> ResponseBuilder:
        builder = self.builder = ResponseBuilder(self.context.headers.encode(self.revision), self.revision)
        return builder


@final
class RangeJob(_KvJob):
    __slots__ = ("_identity", "_wanted")

    def __init__(self, context: KvContext, call: Call, identity: Identity, wanted: Range) -> None:
        super().__init__(context, call)
        self._identity: Final = identity
        self._wanted: Final = wanted

    def prepare(self, store: Store, budget: int) -> int:
        gate = self.context.gate
        error = gate.check_range(gate.identify_again(self.call, self._identity), self._wanted)
        if error is None and self._wanted.revision > 0:
            error = store.check_revision(self._wanted.revision)
        if error is None:
            self.new_builder().add_range(self._wanted)
        else:
            self.call.refuse(error)
        return budget

    def request_bytes(self) -> int:
        return len(self._wanted.key) + len(self._wanted.range_end)


class _TxnJob(_KvJob):
    """The base class of the jobs that build a transaction's response, or compute that response's size, in steps.

    The job first evaluates the compares to choose the success or the failure branch. It then collects in `reads` the
    key ranges whose key-value pairs belong in the response.
    """

    __slots__ = ("_compared_count", "_ops", "_scan", "reads", "succeeded", "txn")

    def __init__(self, context: KvContext, call: Call, txn: Txn) -> None:
        super().__init__(context, call)
        self.txn: Final = txn
        self.succeeded = False
        self.reads: Final[list[Range]] = []
        self._ops: Final[list[Op]] = []
        """The transaction's operations that have not been examined yet, as a stack."""
        self._compared_count = 0
        self._scan: CompareScan | None = None

    @abstractmethod
    def describe(self, store: Store) -> None:
        """Sets `self.builder` to a builder for the transaction's response, or fails the call.

        Called after the compares have been evaluated. `self.reads` then lists the key ranges that the response returns.
        """

    def begin(self) -> None:
        self.reads.clear()
        self._ops.clear()
        self._ops.append(self.txn)
        self._compared_count = 0
        self._scan = None

    def prepare(self, store: Store, budget: int) -> int:
        ops = self._ops
        while ops:
            op = ops[-1]
            if not isinstance(op, Txn):
                wanted = _read_of(ops.pop())
                if wanted is not None:
                    self.reads.append(wanted)
            elif self._compared_count == len(op.compares):
                self._choose_branch(op, True)
            elif budget <= 0:
                return budget
            else:
                budget = self._compare(store, op, budget)
        self.describe(store)
        return budget

    def _compare(self, store: Store, txn: Txn, budget: int) -> int:
        scan = self._scan
        if scan is None:
            scan = self._scan = CompareScan(txn.compares[self._compared_count], self.revision)
        budget = scan.step(store, budget) - KEY_COST
        if scan.is_done:
            self._scan = None
            self._compared_count += 1
            if not scan.holds:
                self._choose_branch(txn, False)
        return budget

    def _choose_branch(self, txn: Txn, succeeded: bool) -> None:
        if txn is self.txn:
            self.succeeded = succeeded
        self._compared_count = 0
        self._ops.pop()
        self._ops.extend(reversed(txn.success if succeeded else txn.failure))

    def request_bytes(self) -> int:
        return self.txn.encode_into([])


@final
class ReadTxnJob(_TxnJob):
    """Builds the response of a read-only transaction."""

    __slots__ = ("_identity",)

    def __init__(self, context: KvContext, call: Call, identity: Identity, txn: Txn) -> None:
        super().__init__(context, call, txn)
        self._identity: Final = identity

    def begin(self) -> None:
        super().begin()
        gate = self.context.gate
        error = gate.check_read_txn(gate.identify_again(self.call, self._identity), self.txn)
        if error is not None:
            self.call.refuse(error)

    def describe(self, store: Store) -> None:
        branch = self.txn.success if self.succeeded else self.txn.failure
        error: CoreError | None = check(store, self.context.member.lessor, ChosenBranch(self.succeeded, branch, []))
        if error is None and any(wanted.revision > self.revision for wanted in self.reads):
            error = RevisionInFuture()
        if error is None:
            self.new_builder().add_read_txn(self.succeeded, self.reads)
        else:
            self.call.refuse(error)

    def finish(self, builder: ResponseBuilder) -> None:
        self.context.member.store.counts.range_count += len(self.reads)
        self.call.reply_in_parts(builder.parts())


@final
class MeasureJob(_TxnJob):
    """Computes how large a write's response would be if the write were applied now.

    If the size is within `response_bytes_max`, the job proposes the write to Raft. Otherwise it refuses the write.
    """

    __slots__ = ("_is_proposed", "_propose")

    def __init__(self, context: KvContext, call: Call, op: Op, propose: Callable[[], None]) -> None:
        super().__init__(context, call, op if isinstance(op, Txn) else Txn((), (op,), ()))
        self._propose: Final = propose
        self._is_proposed = False

    def describe(self, store: Store) -> None:
        # A read at a compacted or future revision needs no measuring, because it fails the transaction at apply.
        readable = [
            wanted
            for wanted in self.reads
            if wanted.revision <= 0 or store.compacted_revision <= wanted.revision <= self.revision
        ]
        self.new_builder().add_read_txn(True, readable)

    def keeps_pairs(self) -> bool:
        return False

    def finish(self, builder: ResponseBuilder) -> None:
        self._is_proposed = True
        self._propose()

    def is_done(self) -> bool:
        return self._is_proposed or self.call.is_done


@final
class AppliedJob(_KvJob):
    """Builds the response to a write that has already been applied.

    Such a response can contain many key-value pairs: previous values (`prev_kv`), and the results of ranges in a
    transaction. These pairs are not read when the write is applied. This job reads them later from the store's history.

    The job must start before the next command is applied, because it assumes that the store's current revision is the
    revision of the write.
    """

    __slots__ = ("_op", "_result")

    def __init__(self, context: KvContext, call: Call, op: Op, result: OpResult) -> None:
        super().__init__(context, call)
        self._op: Final = op
        self._result: Final = result

    def prepare(self, store: Store, budget: int) -> int:
        revision_before = self.revision - 1 if has_changed(self._result) else self.revision
        self.new_builder().add_applied(self._op, self._result, revision_before)
        return budget

    def is_applied(self) -> bool:
        return True

    def request_bytes(self) -> int:
        return len(self._op.encode())


def _read_of(op: Op) -> Range | None:
    """Returns the key range that must be read to build the response to `op`, or None if no read is needed.

    A Put or a DeleteRange needs a read only if it requests the previous values (`prev_kv`).
    """
    if isinstance(op, Put):
        return Range(op.key) if op.prev_kv else None
    if isinstance(op, DeleteRange):
        return Range(op.key, op.range_end) if op.prev_kv else None
    return op if isinstance(op, Range) else None
