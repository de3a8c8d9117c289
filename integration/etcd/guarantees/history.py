"""The records that clients keep: operations with their call and return times, and everything that watches delivered.

Every written value is unique, so a value identifies the operation that wrote it.
"""

from __future__ import annotations

from dataclasses import dataclass, field

NEVER = 1 << 62
"""The return time of an operation with an unknown result. Such an operation may take effect at any time, or never."""
OPEN_END = b"\0"


@dataclass(frozen=True, slots=True)
class Pair:
    """A key-value pair as a client saw it. `key` is never empty."""

    key: bytes
    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    lease: int = 0


@dataclass(frozen=True, slots=True)
class Get:
    key: bytes


@dataclass(frozen=True, slots=True)
class PutAll:
    """A put of one key, or a transaction that puts several keys in this order."""

    pairs: tuple[tuple[bytes, bytes], ...]
    lease: int = 0


@dataclass(frozen=True, slots=True)
class Delete:
    key: bytes


@dataclass(frozen=True, slots=True)
class Exchange:
    """A compare-and-swap transaction.

    If the key has this mod_revision (0 for a missing key), it puts `value`, or deletes the key if `value` is None.
    Otherwise it reads the key.
    """

    key: bytes
    expected_revision: int
    value: bytes | None


@dataclass(frozen=True, slots=True)
class Revoke:
    """Revokes a lease, which deletes its attached keys. The response does not show whether there were any."""

    lease: int


Request = Get | PutAll | Delete | Exchange | Revoke


@dataclass(frozen=True, slots=True)
class Result:
    """The result of an operation.

    `revision` is from the response header. `has_changed` is True if the operation created a revision. `pair` is what a
    get, or the else branch of an exchange, found.
    """

    revision: int
    has_changed: bool
    pair: Pair | None = None


@dataclass(frozen=True, slots=True)
class Operation:
    """A request with its times and result. Without a result, it may have taken effect at any time after the call."""

    request: Request
    called: int
    returned: int
    result: Result | None


@dataclass(frozen=True, slots=True)
class Event:
    """A watch event. For a deletion, `pair` has only the key and mod_revision."""

    is_delete: bool
    pair: Pair
    previous: Pair | None
    """The previous pair as the server reported it, if the watch asked for it."""
    is_create: bool


@dataclass(frozen=True, slots=True)
class Delivery:
    """One watch response. Without events it reports progress: all events up to `revision` have been delivered."""

    revision: int
    events: tuple[Event, ...] = ()
    compact_revision: int = 0
    """If not 0, the watch was cancelled because the history before this revision is compacted."""
    is_fragment: bool = False
    """True if the next delivery continues this response."""
    received: int = 0
    """The arrival time, in monotonic nanoseconds."""


@dataclass(frozen=True, slots=True)
class Compaction:
    """A compaction request. From the time `called`, the history before `revision` may be gone."""

    revision: int
    called: int


@dataclass(slots=True)
class WatchRecord:
    """What one watch received on one connection.

    `first_revision` is the requested start revision. If none was requested, it is the revision in the header of the
    created response, plus 1.
    """

    key: bytes
    range_end: bytes
    first_revision: int
    with_previous: bool
    no_puts: bool = False
    no_deletes: bool = False
    deliveries: list[Delivery] = field(default_factory=list)

    def wants(self, event: Event) -> bool:
        key = event.pair.key
        if self.no_deletes if event.is_delete else self.no_puts:
            return False
        if not self.range_end:
            return key == self.key
        return key >= self.key and (self.range_end == OPEN_END or key < self.range_end)


@dataclass(frozen=True, slots=True)
class Violation:
    """The name of a violated guarantee, and a description of the violation."""

    guarantee: str
    text: str
