"""The KV service: Range, Put, DeleteRange, Txn and Compact. It is a hot path that runs on callbacks, without tasks.

Invariants:
1. The response to a write has the revision at which the write was applied. A small response is sent in the event-loop
   iteration that applies the write.
2. A read reflects one revision. A linearizable read first waits for its read index. Permissions are checked after that
   wait.
3. Only small reads are answered directly. The module `jobs` builds all other responses in steps, with bounded time and
   memory.
"""

from functools import partial
from time import perf_counter
from typing import Final, final

from etcdcore.api.calls.gate import Identity
from etcdcore.api.calls.write_call import WriteCall
from etcdcore.api.codec.generated import MessageInvalid, parse
from etcdcore.api.codec.kv import (
    decode_delete_range,
    decode_put,
    decode_range,
    encode_delete_range,
    encode_put,
    encode_records,
    encode_txn,
)
from etcdcore.api.codec.txn import decode_txn
from etcdcore.api.kv.jobs import AppliedJob, KvContext, MeasureJob, RangeJob, ReadTxnJob
from etcdcore.api.kv.write_pacer import FEW_KEYS
from etcdcore.apply.checks import check_range, check_txn
from etcdcore.apply.commands import AsUser, Command, Compaction, Op, Range, Txn
from etcdcore.apply.demands import count_read_pairs, count_visited_keys, has_read, visited_keys_max
from etcdcore.apply.reads import RecordsResult, is_plain, read_few_records
from etcdcore.apply.results import (
    CompactionResult,
    DeleteRangeResult,
    Outcome,
    PutResult,
    TxnResult,
)
from etcdcore.apply.txn import is_read_only, is_serializable, is_small_read, read_txn
from etcdcore.errors import INTERNAL, CoreError, RequestTimedOut, TooManyKeysVisited, TooManyRequests
from etcdcore.member.proposals import Proposal
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.calls import Call, MethodTable, UnaryMethod
from etcdcore.statistics import RANGES_PER_SAMPLE

RANGE: Final = "/etcdserverpb.KV/Range"
PUT: Final = "/etcdserverpb.KV/Put"
DELETE_RANGE: Final = "/etcdserverpb.KV/DeleteRange"
TXN: Final = "/etcdserverpb.KV/Txn"
COMPACT: Final = "/etcdserverpb.KV/Compact"


@final
class KvService:
    """The read and write paths shared by the KV methods of one member."""

    __slots__ = ("context", "gate", "headers", "member", "settings")

    def __init__(self, context: KvContext) -> None:
        self.context: Final = context
        self.member: Final = context.member
        self.gate: Final = context.gate
        self.headers: Final = context.headers
        self.settings: Final = context.settings

    def write(self, op: Op, request_bytes: int, call: Call) -> None:
        """Runs the admission checks for a write and proposes the write to Raft.

        If the response might exceed the size limit, the response's size is computed before the write is proposed.
        """
        admitted = self.gate.admit_command(call, op, request_bytes)
        if isinstance(admitted, CoreError):
            call.refuse(admitted)
            return
        store = self.member.store
        key_count = count_visited_keys(store, op)
        pair_count = count_read_pairs(op)
        proposal = KvCall(self.context, call, op if pair_count else None)
        may_be_too_large = pair_count * self.settings.request_bytes_max > self.settings.response_bytes_max
        if key_count <= FEW_KEYS and not may_be_too_large:
            self.member.submit(admitted, proposal)
        elif key_count > visited_keys_max(store):
            call.refuse(TooManyKeysVisited())
        else:
            propose = partial(proposal.propose_paced, admitted, key_count, request_bytes)
            if may_be_too_large and self._is_permitted(admitted):
                self.context.queue.answer(MeasureJob(self.context, call, op, propose))
            else:
                propose()

    def _is_permitted(self, command: Command) -> bool:
        """Returns whether the command's user currently has the permissions that the command needs.

        This is only a preliminary check, which avoids computing the response size of a forbidden write. The check that
        refuses the write runs when the write is applied.
        """
        if not isinstance(command, AsUser):
            return True
        return self.member.permissions.check_command(command.user_name, command.auth_revision, command.command) is None

    def read(self, wanted: Range, identity: Identity, call: Call) -> None:
        """Answers a Range request.

        The client must already be authenticated. For a linearizable read, the wait for the read index must be over.
        """
        if call.is_done:
            return
        if self.member.store.counts.range_count % RANGES_PER_SAMPLE:
            self._answer_range(wanted, identity, call)
            return
        started = perf_counter()
        self._answer_range(wanted, identity, call)
        self.member.counts.range_s.observe(perf_counter() - started)

    def _answer_range(self, wanted: Range, identity: Identity, call: Call) -> None:
        store = self.member.store
        store.counts.range_count += 1
        records: RecordsResult | CoreError | None = None
        if is_plain(wanted) and not call.is_backlogged():
            error = self.gate.check_range(self.gate.identify_again(call, identity), wanted)
            records = read_few_records(store, wanted) if error is None else error
        if isinstance(records, RecordsResult):
            call.reply(encode_records(self.headers.encode(records.revision), records))
        elif records is None:
            self.context.queue.answer(RangeJob(self.context, call, identity, wanted))
        else:
            call.refuse(records)

    def read_transaction(self, txn: Txn, identity: Identity, call: Call) -> None:
        """Answers a read-only transaction.

        The client must already be authenticated. For a linearizable read, the wait for the read index must be over.
        """
        if call.is_done:
            return
        if not is_small_read(txn) or call.is_backlogged():
            self.context.queue.answer(ReadTxnJob(self.context, call, identity, txn))
            return
        error = self.gate.check_read_txn(self.gate.identify_again(call, identity), txn)
        result = read_txn(self.member.store, self.member.lessor, txn) if error is None else error
        if isinstance(result, TxnResult):
            call.reply(encode_txn(self.headers.encode(result.revision), result))
        else:
            call.refuse(result)


@final
class KvCall(WriteCall):
    """A Put, DeleteRange or Txn call that is answered when its write has been applied.

    If the response may contain key-value pairs (for example with `prev_kv`), pass the request as `reading_op`, so that
    the pairs can be read after the write. Otherwise pass None.
    """

    __slots__ = ("_context", "_paced_key_count", "_reading_op")

    def __init__(self, context: KvContext, call: Call, reading_op: Op | None) -> None:
        super().__init__(call)
        self._context: Final = context
        self._reading_op: Final = reading_op
        self._paced_key_count = 0

    def propose_paced(self, command: Command, key_count: int, request_bytes: int) -> None:
        """Proposes to Raft a command that reads or changes `key_count` keys.

        A command with more than FEW_KEYS keys is throttled: it may have to wait until other large writes have finished.
        """
        if key_count <= FEW_KEYS:
            self._context.member.submit(command, self)
        elif not self._context.pacer.add(key_count, request_bytes, partial(self._propose, command, key_count)):
            self.call.refuse(TooManyRequests())

    def _propose(self, command: Command, key_count: int) -> None:
        self._paced_key_count = key_count
        if self.call.is_done:
            self._release()
        else:
            self._context.member.submit(command, self)

    def _release(self) -> None:
        key_count = self._paced_key_count
        if key_count:
            self._paced_key_count = 0
            self._context.pacer.release(key_count)

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        self._release()
        self.call.refuse(error if is_decided else RequestTimedOut())

    def time_out(self) -> None:
        self.dropped(RequestTimedOut(), False)

    def wants_pairs(self) -> bool:
        return False

    def applied(self, result: Outcome | int) -> None:
        self._release()
        call = self.call
        if not isinstance(result, (PutResult, TxnResult, DeleteRangeResult)):
            assert isinstance(result, CoreError), f"unexpected outcome of a KV write: {result!r}"
            call.refuse(result)
            return
        op = self._reading_op
        if op is not None and has_read(op, result):
            if not call.is_done:
                self._context.queue.answer(AppliedJob(self._context, call, op, result))
            return
        header = self._context.headers.encode(result.revision)
        if isinstance(result, PutResult):
            call.reply(encode_put(header, result))
        elif isinstance(result, TxnResult):
            call.reply(encode_txn(header, result))
        else:
            call.reply(encode_delete_range(header, result))


@final
class CompactCall(WriteCall):
    """A Compact call in flight. A physical compaction is answered only when the old records have been removed."""

    __slots__ = ("_is_physical", "_service")

    def __init__(self, service: KvService, call: Call, is_physical: bool) -> None:
        super().__init__(call)
        self._service: Final = service
        self._is_physical: Final = is_physical

    def applied(self, result: Outcome | int) -> None:
        if isinstance(result, CoreError):
            self.call.refuse(result)
            return
        assert isinstance(result, CompactionResult), f"unexpected outcome of a compaction: {result!r}"
        if self._is_physical:
            self._service.member.when_compacted(_Compacted(self._service, self.call))
        else:
            self.call.reply(self._service.headers.encode(result.revision))


@final
class _Compacted(Proposal):
    """The callback that answers a Compact call with `physical` set, once the old records have been removed."""

    __slots__ = ("_call", "_service")

    def __init__(self, service: KvService, call: Call) -> None:
        self._service: Final = service
        self._call: Final = call

    def applied(self, result: Outcome | int) -> None:
        self._call.reply(self._service.headers.now())

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        self._call.refuse(error)


@final
class RangeCall(Proposal):
    """A linearizable Range call that is waiting for a Raft read index, after which it reads the store."""

    __slots__ = ("_call", "_identity", "_service", "_wanted")

    def __init__(self, service: KvService, call: Call, identity: Identity, wanted: Range) -> None:
        self._service: Final = service
        self._call: Final = call
        self._identity: Final = identity
        self._wanted: Final = wanted

    def applied(self, result: Outcome | int) -> None:
        self._service.read(self._wanted, self._identity, self._call)

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        self._call.refuse(error)


@final
class ReadTxnCall(Proposal):
    """A linearizable read-only transaction that waits for its read index."""

    __slots__ = ("_call", "_identity", "_service", "_txn")

    def __init__(self, service: KvService, call: Call, identity: Identity, txn: Txn) -> None:
        self._service: Final = service
        self._call: Final = call
        self._identity: Final = identity
        self._txn: Final = txn

    def applied(self, result: Outcome | int) -> None:
        self._service.read_transaction(self._txn, self._identity, self._call)

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        self._call.refuse(error)


@final
class RangeMethod(UnaryMethod):
    __slots__ = ("_service",)

    def __init__(self, service: KvService) -> None:
        super().__init__(RANGE)
        self._service: Final = service

    def call(self, request: bytes, call: Call) -> None:
        try:
            wanted = decode_range(request)
        except MessageInvalid as invalid:
            call.fail(INTERNAL, str(invalid))
            return
        service = self._service
        identity = service.gate.admit(call, check_range(wanted), wanted.serializable)
        if not isinstance(identity, Identity):
            call.refuse(identity)
        elif wanted.serializable or service.member.is_current():
            service.read(wanted, identity, call)
        else:
            service.member.read_index(RangeCall(service, call, identity, wanted))


@final
class PutMethod(UnaryMethod):
    __slots__ = ("_service",)

    def __init__(self, service: KvService) -> None:
        super().__init__(PUT)
        self._service: Final = service

    def call(self, request: bytes, call: Call) -> None:
        try:
            put = decode_put(request)
        except MessageInvalid as invalid:
            call.fail(INTERNAL, str(invalid))
            return
        self._service.write(put, len(request), call)


@final
class DeleteRangeMethod(UnaryMethod):
    __slots__ = ("_service",)

    def __init__(self, service: KvService) -> None:
        super().__init__(DELETE_RANGE)
        self._service: Final = service

    def call(self, request: bytes, call: Call) -> None:
        try:
            wanted = decode_delete_range(request)
        except MessageInvalid as invalid:
            call.fail(INTERNAL, str(invalid))
            return
        self._service.write(wanted, len(request), call)


@final
class TxnMethod(UnaryMethod):
    __slots__ = ("_service",)

    def __init__(self, service: KvService) -> None:
        super().__init__(TXN)
        self._service: Final = service

    def call(self, request: bytes, call: Call) -> None:
        try:
            txn = decode_txn(request)
        except MessageInvalid as invalid:
            call.fail(INTERNAL, str(invalid))
            return
        if is_read_only(txn):
            self._read(txn, call)
        else:
            self._service.write(txn, len(request), call)

    def _read(self, txn: Txn, call: Call) -> None:
        service = self._service
        identity = service.gate.admit(call, check_txn(txn, service.settings.transaction_operations_max))
        if not isinstance(identity, Identity):
            call.refuse(identity)
        elif is_serializable(txn) or service.member.is_current():
            service.read_transaction(txn, identity, call)
        else:
            service.member.read_index(ReadTxnCall(service, call, identity, txn))


@final
class CompactMethod(UnaryMethod):
    __slots__ = ("_service",)

    def __init__(self, service: KvService) -> None:
        super().__init__(COMPACT)
        self._service: Final = service

    def call(self, request: bytes, call: Call) -> None:
        try:
            wanted = parse(rpc_pb2.CompactionRequest, request)
        except MessageInvalid as invalid:
            call.fail(INTERNAL, str(invalid))
            return
        service = self._service
        admitted = service.gate.admit_command(call, Compaction(wanted.revision, wanted.physical), len(request))
        if isinstance(admitted, CoreError):
            call.refuse(admitted)
            return
        service.member.submit(admitted, CompactCall(service, call, wanted.physical))


def add_kv(table: MethodTable, context: KvContext) -> None:
    service = KvService(context)
    table.add(RangeMethod(service))
    table.add(PutMethod(service))
    table.add(DeleteRangeMethod(service))
    table.add(TxnMethod(service))
    table.add(CompactMethod(service))
