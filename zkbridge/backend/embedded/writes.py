"""Turns the server's writes into conditional transactions of the embedded store, and reports their results.

Only the leader or a standalone server writes. It first puts a special key, the fence key, and each transaction checks
that this key is unchanged, so a deposed leader's writes fail. A session's write becomes this transaction:

    if the fence key is unchanged and the session's key exists:    apply the deletes and puts
    else if the fence key is unchanged:                            change the fence key, so that later writes fail too

Invariants:
1. A write allocates only its operations, a `Txn` and a `Write`. The compares and the else branch are cached.
2. When one of this server's writes is applied, the server is passed only the write's handle (`WriteToken`). For every
   other revision it is passed the events.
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
"""The maximum number of sessions whose transaction compares are cached.

A full cache is simply cleared, because an entry is cheap to rebuild.
"""


@final
class Write(Proposal):
    """The Raft proposal for one ZooKeeper write. It passes the write's result to the server's listener.

    `token` is the handle by which the listener recognizes the write.
    """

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
            # Another server leads now, so report this as if that server had already put the fence key.
            self.writes.sink.write_refused(self.token, REFUSED_FENCE, 0)
        else:
            self.writes.sink.write_dropped(self.token, error.text, is_decided)


@final
class FencedWrites:
    """Submits writes as conditional transactions, and reports each result to the listener `sink`.

    Each new leader puts a special key, the fence key. A transaction succeeds only if that key is unchanged since this
    server put it, so a deposed leader's writes fail.
    """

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
        """Reports to the server that a write has failed: its compares did not hold, or the store returned an error."""
        if isinstance(result, CoreError):
            self.sink.write_refused(write.token, result.text, 0)
            return
        assert isinstance(result, TxnResult), f"a transaction is answered by its result, got {result!r}"
        nested = result.responses[0] if result.responses else None
        if not (isinstance(nested, TxnResult) and nested.succeeded):
            self.sink.write_refused(write.token, REFUSED_FENCE, 0)
            return
        # The session is gone, so the transaction has put the fence key to fail all later writes. The server needs that
        # put as an event. The case is rare, so the extra read costs little.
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
