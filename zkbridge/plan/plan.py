"""Defines `Plan`, which holds the etcd operations for one ZooKeeper write, and encodes the reply to an applied write.

Reply bodies:

    create                                path
    create2, createContainer, createTTL   path, Stat
    setData, setACL                       Stat
    reconfig                              data, Stat
    multi                                 { MultiHeader(type, false, 0), result }*, MultiHeader(-1, true, -1)
    any other                             empty

Source: ZooKeeper FinalRequestProcessor, MultiResponse; docs/zookeeper-protocol.md#multi.

Invariants:
1. `Plan.changes` is in the order of the request's operations, and holds final values.
2. For a multi, `Plan.results` has one item for each operation.
3. An empty multi, or a multi with only version checks, has no puts or deletes and changes nothing. Its reply still
   depends on the writes in flight.
"""

from abc import ABC, abstractmethod
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge import opcodes
from zkbridge.errors import RUNTIME_INCONSISTENCY
from zkbridge.jute.wire import layout
from zkbridge.keyspace.keys import Keyspace
from zkbridge.tree.acl import DEFAULT_SCHEMES, Credentials
from zkbridge.tree.changes import Change, DataSet, ZnodeChange, ZnodeCreated
from zkbridge.tree.overlay import OverlayWrite, PendingZnode

MUST_WAIT: Final = 1
"""Returned instead of an error code if a write request must be retried after the writes in flight are applied.

For example, a setACL stores the znode's mzxid, which is unknown while a setData of that znode is in flight. Later
requests for the same znode then wait too. The value is positive, so it differs from every ZooKeeper error code.
"""

_NO_IDS: Final = Credentials()
_INT: Final = layout("i")
_RESULT: Final = layout("i?i")
_ERROR_RESULT: Final = layout("i?ii")
_RESULTS_END: Final = _RESULT.pack(-1, True, -1)


@final
class PlanContext:
    """The inputs for validating a session's write requests: its id and credentials, the time and server settings.

    - `session_id` is 0 and `session_key` is None if the server itself writes. No session is checked then.
    - `now_ms` is the Unix time for ctime and mtime. The caller updates it for each batch of requests.
    - `acl_schemes` are the ACL schemes that this server supports.
    """

    __slots__ = (
        "acl_schemes",
        "credentials",
        "enforces_quota",
        "is_ttl_enabled",
        "keyspace",
        "now_ms",
        "session_id",
        "session_key",
    )

    def __init__(
        self,
        keyspace: Keyspace,
        session_id: int,
        credentials: Credentials,
        now_ms: int = 0,
        is_ttl_enabled: bool = False,
        enforces_quota: bool = False,
        acl_schemes: frozenset[str] = DEFAULT_SCHEMES,
    ) -> None:
        self.keyspace: Final = keyspace
        self.session_id: Final = session_id
        self.session_key: Final = keyspace.session_key(session_id) if session_id else None
        self.credentials = credentials
        self.now_ms = now_ms
        self.is_ttl_enabled: Final = is_ttl_enabled
        self.enforces_quota: Final = enforces_quota
        self.acl_schemes: Final = acl_schemes


def server_context(keyspace: Keyspace, now_ms: int) -> PlanContext:
    """Returns the context for writes that the server makes itself, without a session or credentials."""
    return PlanContext(keyspace, 0, _NO_IDS, now_ms)


@mypyc_attr(allow_interpreted_subclasses=True)
class PendingWrite(ABC):
    """A callback object that receives the result of a write: exactly one call of `applied`, `refused` or `dropped`.

    It represents either the request that made the write, or another request whose reply depends on that write.
    """

    __slots__ = ()

    @abstractmethod
    def applied(self, plan: "Plan") -> None:
        """Called when the in-memory tree shows the write and its watch events are queued. The reply may now be sent."""

    @abstractmethod
    def refused(self, plan: "Plan") -> None:
        """Called when the write was rejected and had no effect.

        Do not retry the request yet. The server first reports all rejected writes, and then calls `plan_again`.
        """

    @abstractmethod
    def plan_again(self) -> None:
        """Called when the changes of rejected writes have been discarded, so that the request can be retried."""

    @abstractmethod
    def dropped(self, plan: "Plan", reason: str, had_no_effect: bool) -> None:
        """Called when the store gave up on the write. Unless `had_no_effect` is set, it may have been applied."""


@final
class _IgnoreOutcome(PendingWrite):
    """A callback that ignores a write's result. It suits background writes that are repeated later if they are lost."""

    __slots__ = ()

    def applied(self, plan: "Plan") -> None:
        pass

    def refused(self, plan: "Plan") -> None:
        pass

    def plan_again(self) -> None:
        pass

    def dropped(self, plan: "Plan", reason: str, had_no_effect: bool) -> None:
        pass


IGNORE_OUTCOME: Final[PendingWrite] = _IgnoreOutcome()
_NO_GUARDS: Final[list[tuple[bytes, int]]] = []
NO_DELETES: Final[list[bytes]] = []
"""An empty list of keys to delete, shared by all writes that only put keys. It must never be modified."""


@final
class Plan(OverlayWrite):
    """A validated ZooKeeper write: the puts and deletes for the store, and the changes that they make to the tree.

    The transaction succeeds only if the session's key, `session_key`, still exists. `session_key` is None for the
    server's own writes, which belong to no session.
    """

    __slots__ = (
        "changes",
        "deletes",
        "guards",
        "note",
        "opcode",
        "puts",
        "results",
        "session_id",
        "session_key",
        "view",
        "waiters",
        "write",
    )

    def __init__(
        self,
        opcode: int,
        session_id: int,
        session_key: bytes | None,
        changes: list[Change],
        puts: list[tuple[bytes, bytes, int]],
        deletes: list[bytes],
        changed_znodes: list[PendingZnode],
    ) -> None:
        self.opcode = opcode
        self.session_id = session_id
        self.session_key = session_key
        self.changes = changes
        self.puts = puts
        self.deletes = deletes
        self.changed_znodes = changed_znodes
        self.changed_session = None
        self.results: list[tuple[int, ZnodeChange | None]] | None = None
        self.seq = 0
        """The write's position among the writes that this server has submitted, or 0 before it is submitted."""
        self.write: PendingWrite = IGNORE_OUTCOME
        """The callback object that receives this write's result."""
        self.waiters: list[PendingWrite] | None = None
        """The callback objects of other requests whose replies wait for this write's result."""
        self.guards: list[tuple[bytes, int]] = _NO_GUARDS
        """With an external etcd, the (key, mod_revision) pairs that the write's transaction compares."""
        self.view = 0
        """With an external etcd, the zxid of the in-memory tree when the write was submitted."""
        self.note = b""
        """The metadata from which a follower builds the reply to a write that it forwarded. Otherwise empty."""

    def attach_note(self, note: bytes) -> None:
        """Attaches `note`, the metadata from which a follower builds the reply to a write that it forwarded.

        The metadata reaches the follower through the Raft log. The leader needs no Stats for such a write, so this
        method turns off their computation.
        """
        self.note = note
        for change in self.changes:
            if isinstance(change, ZnodeChange):
                change.wants_stat = False


@final
class FailedMulti:
    """The result of a failed multi, with one error code for each operation in `codes`.

    The operations before the failed operation have 0, and the operations after it have RUNTIME_INCONSISTENCY (-2).
    """

    __slots__ = ("codes",)

    def __init__(self, failed_index: int, code: int, count: int) -> None:
        self.codes: Final = [0] * failed_index + [code] + [RUNTIME_INCONSISTENCY] * (count - failed_index - 1)

    def encode(self) -> bytes:
        """Encodes the reply body. The error in the reply header stays 0."""
        results = [_ERROR_RESULT.pack(opcodes.ERROR, False, code, code) for code in self.codes]
        return b"".join(results) + _RESULTS_END


def encode_answer(plan: Plan) -> bytes:
    """Encodes the body of the reply to a write, which the in-memory tree must already have applied."""
    opcode = plan.opcode
    if opcode in (opcodes.SET_DATA, opcodes.SET_ACL):
        return stat_of(plan.changes[0])
    if opcode == opcodes.CREATE:
        return _encode_path(plan.changes[0])
    if opcode == opcodes.MULTI:
        return _encode_results(plan)
    if opcode == opcodes.RECONFIG:
        return _encode_data(plan.changes[0]) + stat_of(plan.changes[0])
    if opcode in (opcodes.CREATE2, opcodes.CREATE_CONTAINER, opcodes.CREATE_TTL):
        return _encode_path(plan.changes[0]) + stat_of(plan.changes[0])
    return b""


def stat_of(change: Change) -> bytes:
    """Returns the znode's encoded Stat, as recorded when the in-memory tree applied this change."""
    assert isinstance(change, ZnodeChange)
    stat = change.stat
    assert stat is not None, "answered before it was applied"
    return stat


def _encode_path(change: Change) -> bytes:
    assert isinstance(change, ZnodeCreated)
    path = change.path.encode()
    return _INT.pack(len(path)) + path


def _encode_data(change: Change) -> bytes:
    assert isinstance(change, DataSet) and change.data is not None
    return _INT.pack(len(change.data)) + change.data


def _encode_results(plan: Plan) -> bytes:
    results = plan.results
    assert results is not None
    parts: list[bytes] = []
    for result_type, change in results:
        parts.append(_RESULT.pack(result_type, False, 0))
        if isinstance(change, ZnodeCreated):
            parts.append(_encode_path(change))
            if result_type == opcodes.CREATE2:
                parts.append(stat_of(change))
        elif isinstance(change, DataSet):
            parts.append(stat_of(change))
    parts.append(_RESULTS_END)
    return b"".join(parts)


def empty_plan() -> Plan:
    """Returns a write that changes nothing. Callers submit it to learn when all earlier writes have completed."""
    return Plan(opcodes.CHECK, 0, None, [], [], [], [])
