"""Submits a server's writes to its member as fenced transactions, and reports their outcomes to the sink.

Invariants:
1. A write allocates only its operations, a `Txn` and a `Write`. The compares and the else branch are built once for
   each fence and session key.
2. The sink receives a revision of this server's own write with its token and no events, and any other with its events.
"""

from collections.abc import Sequence
from typing import Final, final

from etcdcore import Compare, CoreError, DeleteRange, Member, NotLeader, Outcome, Proposal, Put, Range, Txn, TxnResult
from zkbridge.backend.interface import (
    REFUSED_FENCE,
    REFUSED_SESSION,
    Fence,
    RevisionSink,
    StoreEvent,
    WriteToken,
)

_TARGET_CREATE: Final = 1
_TARGET_MOD: Final = 2
_RESULT_EQUAL: Final = 0
_RESULT_GREATER: Final = 1

SESSIONS_CACHED_MAX: Final = 16_384
"""The number of sessions whose compares are cached. A full cache is cleared, since an entry is cheap to rebuild."""


@final
class Write(Proposal):
    """A write in flight, which reports its outcome to the sink."""

    __slots__ = ("fence_key", "token", "writes")

    def __init__(self, writes: "FencedWrites", fence_key: bytes, token: WriteToken) -> None:
        self.writes: Final = writes
        self.fence_key: Final = fence_key
        self.token: Final = token

    def knows_changes(self) -> bool:
        return True

    def applied(self, result: Outcome | int) -> None:
        if isinstance(result, int):
            self.writes.sink.writes_applied(result, [self.token])
        else:
            self.writes.failed(self, result)

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        if is_decided and isinstance(error, NotLeader):
            # Another member leads, so treat this as if its server had already taken the fence.
            self.writes.sink.write_refused(self.token, REFUSED_FENCE, 0)
        else:
            self.writes.sink.write_dropped(self.token, error.text, is_decided)


@final
class FencedWrites:
    """Builds the transactions for one server's writes, and reports their outcomes to `sink`."""

    __slots__ = (
        "_else_branch",
        "_fence",
        "_fence_compare",
        "_fence_compares",
        "_member",
        "_session_compares",
        "sink",
    )

    def __init__(self, member: Member, sink: RevisionSink) -> None:
        self._member: Final = member
        self.sink: Final = sink
        self._fence: Fence | None = None
        self._session_compares: Final[dict[bytes, tuple[Compare, ...]]] = {}

    def take_over(self, fence_key: bytes, value: bytes, token: WriteToken) -> None:
        self._member.submit(Txn((), (Put(fence_key, value),), ()), Write(self, fence_key, token), leader_only=True)

    def submit(
        self,
        fence: Fence,
        session_key: bytes | None,
        puts: list[tuple[bytes, bytes, int]],
        deletes: list[bytes],
        token: WriteToken,
        note: bytes,
    ) -> None:
        if fence is not self._fence:
            self._use_fence(fence)
        operations: Sequence[Put | DeleteRange]
        if len(puts) == 1 and not deletes:
            key, value, lease = puts[0]
            operations = (Put(key, value, lease),)
        else:
            several: list[Put | DeleteRange] = [DeleteRange(key) for key in deletes]
            for key, value, lease in puts:
                several.append(Put(key, value, lease))
            operations = several
        if session_key is None:
            command = Txn(self._fence_compares, operations, (), note)
        else:
            compares = self._session_compares.get(session_key)
            if compares is None:
                compares = self._build_compares(session_key)
            command = Txn(compares, operations, self._else_branch, note)
        self._member.submit(command, Write(self, fence.key, token), leader_only=True)

    def failed(self, write: Write, result: object) -> None:
        """Reports a write whose compares failed or that the store rejected with an error.

        If the else branch put the fence key, that key is read back to make its event. This is rare, so the read is
        affordable.
        """
        if isinstance(result, CoreError):
            self.sink.write_refused(write.token, result.text, 0)
            return
        assert isinstance(result, TxnResult), f"a transaction is answered by its result, got {result!r}"
        nested = result.responses[0] if result.responses else None
        if not (isinstance(nested, TxnResult) and nested.succeeded):
            self.sink.write_refused(write.token, REFUSED_FENCE, 0)
            return
        fence = self._member.range(Range(write.fence_key))
        assert not isinstance(fence, CoreError) and fence.kvs, "the fence key was put a moment ago"
        kv = fence.kvs[0]
        event = StoreEvent(True, kv.key, kv.value, kv.create_revision, kv.mod_revision, kv.lease)
        self.sink.revision_applied(kv.mod_revision, [event])
        self.sink.write_refused(write.token, REFUSED_SESSION, kv.mod_revision)

    def _use_fence(self, fence: Fence) -> None:
        compare = Compare(_TARGET_MOD, _RESULT_EQUAL, fence.key, fence.revision)
        self._fence = fence
        self._fence_compare = compare
        self._fence_compares: tuple[Compare, ...] = (compare,)
        self._else_branch: tuple[Txn, ...] = (Txn((compare,), (Put(fence.key, fence.value),), ()),)
        self._session_compares.clear()

    def _build_compares(self, session_key: bytes) -> tuple[Compare, ...]:
        if len(self._session_compares) >= SESSIONS_CACHED_MAX:
            self._session_compares.clear()
        compares: tuple[Compare, ...] = (
            self._fence_compare,
            Compare(_TARGET_CREATE, _RESULT_GREATER, session_key, 0),
        )
        self._session_compares[session_key] = compares
        return compares
