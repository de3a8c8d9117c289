"""Raft's log records and peer messages. `encoding` has their binary form."""

from typing import Final, final

from etcdcore.types import LogIndex, MemberId, Term

NO_MEMBER: Final = MemberId(0)
"""The id that means "no leader" or "no vote". No member has it."""
NO_INDEX: Final = LogIndex(0)
NO_TERM: Final = Term(0)

# Kinds of entries.
ENTRY_NORMAL: Final = 0
ENTRY_CONF_CHANGE: Final = 1

# Kinds of messages.
MSG_APPEND: Final = 1
MSG_APPEND_RESPONSE: Final = 2
MSG_HEARTBEAT: Final = 3
MSG_HEARTBEAT_RESPONSE: Final = 4
MSG_VOTE: Final = 5
MSG_VOTE_RESPONSE: Final = 6
MSG_PRE_VOTE: Final = 7
MSG_PRE_VOTE_RESPONSE: Final = 8
MSG_SNAPSHOT: Final = 9
MSG_TIMEOUT_NOW: Final = 10
MSG_READ_INDEX: Final = 11
MSG_READ_INDEX_RESPONSE: Final = 12
MSG_TRANSFER_LEADER: Final = 13
# Messages that are not Raft's but share its format: see `member.driver.submissions` and `member.leader_calls`.
MSG_FORWARD: Final = 14
MSG_FORWARD_RESPONSE: Final = 15
MSG_CALL: Final = 16
MSG_CALL_RESPONSE: Final = 17

MESSAGE_NAMES: Final = (
    "?",
    "append",
    "append_response",
    "heartbeat",
    "heartbeat_response",
    "vote",
    "vote_response",
    "pre_vote",
    "pre_vote_response",
    "snapshot",
    "timeout_now",
    "read_index",
    "read_index_response",
    "transfer_leader",
    "forward",
    "forward_response",
    "call",
    "call_response",
)

# Kinds of single membership changes.
CHANGE_ADD_VOTER: Final = 0
CHANGE_REMOVE: Final = 1
CHANGE_UPDATE: Final = 2
CHANGE_ADD_LEARNER: Final = 3

# How a ConfChangeV2 passes from the old configuration to the new one.
TRANSITION_AUTO: Final = 0
"""The default way to apply a membership change: joint consensus is used only if several members change.

The leader then leaves the joint configuration automatically.
"""
TRANSITION_JOINT_IMPLICIT: Final = 1
"""A mode for membership changes: always use a joint configuration, which the leader then leaves automatically."""
TRANSITION_JOINT_EXPLICIT: Final = 2
"""A mode for membership changes: enter a joint configuration and stay until an empty ConfChangeV2 is applied."""


@final
class Entry:
    """One Raft log entry.

    `payload` optionally caches the decoded form of `data`, so that the proposing member need not decode its own entry.
    The payload is never sent, stored or compared. Once the entry is applied, `payload` may be set to None to free
    memory.
    """

    __slots__ = ("data", "index", "kind", "payload", "term")

    def __init__(
        self, index: LogIndex, term: Term, kind: int = ENTRY_NORMAL, data: bytes = b"", payload: object | None = None
    ) -> None:
        self.index: Final = index
        self.term: Final = term
        self.kind: Final = kind
        self.data: Final = data
        self.payload = payload

    def __eq__(self, other: object) -> bool:
        return (
            isinstance(other, Entry)
            and self.index == other.index
            and self.term == other.term
            and self.kind == other.kind
            and self.data == other.data
        )

    def __hash__(self) -> int:
        return hash((self.index, self.term))

    def __repr__(self) -> str:
        return f"Entry({self.index}, {self.term}, {self.kind}, {self.data[:32]!r})"


@final
class HardState:
    """Raft's persistent state. Term and vote must be synced before messages are sent; the commit index need not be."""

    __slots__ = ("commit", "term", "vote")

    def __init__(self, term: Term = NO_TERM, vote: MemberId = NO_MEMBER, commit: LogIndex = NO_INDEX) -> None:
        self.term: Final = term
        self.vote: Final = vote
        self.commit: Final = commit

    def __eq__(self, other: object) -> bool:
        return (
            isinstance(other, HardState)
            and self.term == other.term
            and self.vote == other.vote
            and self.commit == other.commit
        )

    def __hash__(self) -> int:
        return hash((self.term, self.vote, self.commit))

    def __repr__(self) -> str:
        return f"HardState(term={self.term}, vote={self.vote:#x}, commit={self.commit})"


@final
class ConfState:
    """A configuration: its members by role. `voters_outgoing` is non-empty in a joint configuration only."""

    __slots__ = ("auto_leave", "learners", "learners_next", "voters", "voters_outgoing")

    def __init__(
        self,
        voters: tuple[MemberId, ...] = (),
        learners: tuple[MemberId, ...] = (),
        voters_outgoing: tuple[MemberId, ...] = (),
        learners_next: tuple[MemberId, ...] = (),
        auto_leave: bool = False,
    ) -> None:
        self.voters: Final = voters
        self.learners: Final = learners
        self.voters_outgoing: Final = voters_outgoing
        self.learners_next: Final = learners_next
        self.auto_leave: Final = auto_leave

    def __eq__(self, other: object) -> bool:
        return (
            isinstance(other, ConfState)
            and self.voters == other.voters
            and self.learners == other.learners
            and self.voters_outgoing == other.voters_outgoing
            and self.learners_next == other.learners_next
            and self.auto_leave == other.auto_leave
        )

    def __hash__(self) -> int:
        return hash((self.voters, self.learners, self.voters_outgoing))

    def __repr__(self) -> str:
        return (
            f"ConfState(voters={self.voters}, learners={self.learners}, voters_outgoing={self.voters_outgoing}, "
            f"learners_next={self.learners_next}, auto_leave={self.auto_leave})"
        )


@final
class ConfChange:
    """A change to one member, such as adding or removing it. A ConfChangeV2 holds a list of these changes.

    A change with member id 0 does nothing. It is applied in place of a committed change that turned out to be invalid.
    """

    __slots__ = ("kind", "member_id")

    def __init__(self, kind: int, member_id: MemberId) -> None:
        self.kind: Final = kind
        self.member_id: Final = member_id

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ConfChange) and self.kind == other.kind and self.member_id == other.member_id

    def __hash__(self) -> int:
        return hash((self.kind, self.member_id))

    def __repr__(self) -> str:
        return f"ConfChange({self.kind}, {self.member_id:#x})"


@final
class ConfChangeV2:
    """A membership change as stored in a log entry. An empty one leaves the joint configuration."""

    __slots__ = ("changes", "context", "transition")

    def __init__(
        self, changes: tuple[ConfChange, ...] = (), transition: int = TRANSITION_AUTO, context: bytes = b""
    ) -> None:
        self.changes: Final = changes
        self.transition: Final = transition
        self.context: Final = context

    def is_leave_joint(self) -> bool:
        return not self.changes and self.transition == TRANSITION_AUTO

    def __eq__(self, other: object) -> bool:
        return (
            isinstance(other, ConfChangeV2)
            and self.changes == other.changes
            and self.transition == other.transition
            and self.context == other.context
        )

    def __hash__(self) -> int:
        return hash((self.changes, self.transition, self.context))

    def __repr__(self) -> str:
        return f"ConfChangeV2({self.changes}, {self.transition}, {self.context!r})"


@final
class SnapshotMeta:
    """The index and term of the last entry that a snapshot covers, and the configuration at that index."""

    __slots__ = ("conf_state", "index", "term")

    def __init__(self, index: LogIndex, term: Term, conf_state: ConfState) -> None:
        self.index: Final = index
        self.term: Final = term
        self.conf_state: Final = conf_state

    def __eq__(self, other: object) -> bool:
        return (
            isinstance(other, SnapshotMeta)
            and self.index == other.index
            and self.term == other.term
            and self.conf_state == other.conf_state
        )

    def __hash__(self) -> int:
        return hash((self.index, self.term))

    def __repr__(self) -> str:
        return f"SnapshotMeta({self.index}, {self.term}, {self.conf_state})"


@final
class Snapshot:
    """A Raft snapshot: its log position and configuration (`meta`), and `data`, which Raft does not interpret.

    etcdcore puts only a name for the snapshot into `data`. The keys and values are streamed to a follower separately.
    """

    __slots__ = ("data", "meta")

    def __init__(self, meta: SnapshotMeta, data: bytes = b"") -> None:
        self.meta: Final = meta
        self.data: Final = data

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Snapshot) and self.meta == other.meta and self.data == other.data

    def __hash__(self) -> int:
        return hash(self.meta)

    def __repr__(self) -> str:
        return f"Snapshot({self.meta}, {len(self.data)} bytes)"


@final
class Message:
    """One message between two members. The meaning of the fields depends on `kind`.

    append
        `index` and `log_term` identify the entry before `entries`. `commit` is the leader's commit index.
        `reject` is reused to mean "respond only on failure". Members of earlier releases respond anyway.
    append_response
        On success, `index` is the last index at which the logs match.
        With `reject`, `index` is the refused index, and the leader should retry at (`reject_hint`, `log_term`).
        With both `reject` and `force`, the follower requests a snapshot.
    heartbeat
        `commit` is the leader's commit index, capped at the follower's match index.
        `index` is the commit index without that cap. Earlier releases send 0.
        `context` identifies the ReadIndex requests that this round of heartbeats confirms.
    heartbeat_response
        `context` is echoed. `reject` means that the sender prefers not to become the leader.
    vote, pre_vote
        `index` and `log_term` identify the candidate's last entry. `force` marks a leadership transfer.
        In a rejection, `commit` and `log_term` identify the voter's last committed entry.
    read_index and its response
        `context` identifies the request, and `index` is the read index.
    transfer_leader
        `index` is the id of the new leader.
    forward and its response
        A follower sends its proposals to the leader in `entries`, as part of a numbered sequence.
        `context` identifies the sequence, and `index` is the count of earlier entries in the sequence.
        In the response, `index` is the count of entries in the sequence that the leader has received.
    """

    __slots__ = (
        "commit",
        "context",
        "entries",
        "force",
        "index",
        "kind",
        "log_term",
        "reject",
        "reject_hint",
        "sender",
        "snapshot",
        "target",
        "term",
    )

    def __init__(
        self,
        kind: int,
        target: MemberId,
        sender: MemberId,
        term: Term,
        index: LogIndex = NO_INDEX,
        log_term: Term = NO_TERM,
        commit: LogIndex = NO_INDEX,
        entries: list[Entry] | None = None,
        reject: bool = False,
        reject_hint: LogIndex = NO_INDEX,
        force: bool = False,
        context: bytes = b"",
        snapshot: Snapshot | None = None,
    ) -> None:
        self.kind: Final = kind
        self.target: Final = target
        self.sender: Final = sender
        self.term: Final = term
        self.index: Final = index
        self.log_term: Final = log_term
        self.commit: Final = commit
        self.entries: Final[list[Entry]] = [] if entries is None else entries
        self.reject: Final = reject
        self.reject_hint: Final = reject_hint
        self.force: Final = force
        self.context: Final = context
        self.snapshot: Final = snapshot

    def __eq__(self, other: object) -> bool:
        return (
            isinstance(other, Message)
            and self.kind == other.kind
            and self.target == other.target
            and self.sender == other.sender
            and self.term == other.term
            and self.index == other.index
            and self.log_term == other.log_term
            and self.commit == other.commit
            and self.entries == other.entries
            and self.reject == other.reject
            and self.reject_hint == other.reject_hint
            and self.force == other.force
            and self.context == other.context
            and self.snapshot == other.snapshot
        )

    def __hash__(self) -> int:
        return hash((self.kind, self.target, self.sender, self.term, self.index))

    def __repr__(self) -> str:
        return (
            f"Message({MESSAGE_NAMES[self.kind]} {self.sender:x}->{self.target:x} term={self.term} index={self.index} "
            f"log_term={self.log_term} commit={self.commit} entries={self.entries} reject={self.reject} "
            f"hint={self.reject_hint} force={self.force} context={self.context!r} snapshot={self.snapshot})"
        )
