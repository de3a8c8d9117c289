"""What is on its way to the disk, and the messages that may leave only when it is there.

append 7 -> token 7 to the log port ... `durable(7)` -> raft counts the entries here, the messages of 7 leave

Invariants:
1. Tokens grow, and the port reports them in order.
2. A message that speaks of what is written here is sent only when that is durable.
"""

from collections import deque
from collections.abc import Sequence
from typing import Final, final

from etcdcore.member.ports import LogPort, PeersPort
from etcdcore.member.state.log_growth import LogGrowth
from etcdcore.raft.messages import Entry, HardState, Message, SnapshotMeta
from etcdcore.raft.raw_node import RawNode
from etcdcore.types import LogIndex, Term


@final
class _Write:
    """One group of records under way: what to tell raft, and whom to tell, once it is durable."""

    __slots__ = ("index", "messages", "term", "token")

    def __init__(self, token: int, index: LogIndex, term: Term, messages: list[Message]) -> None:
        self.token: Final = token
        self.index: Final = index
        self.term: Final = term
        self.messages: Final = messages


@final
class LogWrites:
    """Those of one driver, oldest first."""

    __slots__ = ("_disk", "_in_flight", "_peers", "_raft", "_syncing_count", "_token", "growth")

    def __init__(self, raft: RawNode, disk: LogPort, peers: PeersPort) -> None:
        self._raft: Final = raft
        self._disk: Final = disk
        self._peers: Final = peers
        self._in_flight: Final[deque[_Write]] = deque()
        self._syncing_count = 0
        """Counts the writes under way that carry entries."""
        self._token = 0
        self.growth: Final = LogGrowth()

    @property
    def is_syncing(self) -> bool:
        """Whether entries are under way."""
        return self._syncing_count > 0

    @property
    def oldest(self) -> int:
        """The token of the oldest write under way; 0 if there is none."""
        return self._in_flight[0].token if self._in_flight else 0

    def append(
        self, entries: Sequence[Entry], hard_state: HardState | None, must_sync: bool, messages: list[Message]
    ) -> None:
        """`messages` leave when the records are durable."""
        self._token += 1
        index, term = LogIndex(0), Term(0)
        if entries:
            index, term = entries[-1].index, entries[-1].term
            self._syncing_count += 1
        self._in_flight.append(_Write(self._token, index, term, messages))
        self._disk.append(entries, hard_state, must_sync, self._token)
        self.growth.note(entries)

    def send_when_durable(self, messages: list[Message]) -> None:
        """Sends once all that was appended so far is durable."""
        if self._in_flight:
            self._in_flight[-1].messages.extend(messages)
        else:
            self._peers.send(messages)

    def append_snapshot(self, meta: SnapshotMeta, is_installed: bool) -> int:
        """See `LogPort.append_snapshot`. Returns the marker's token."""
        self._token += 1
        self._disk.append_snapshot(meta, is_installed, self._token)
        return self._token

    def truncate(self, meta: SnapshotMeta) -> None:
        """The engine is on the disk up to there: the log is not needed below."""
        self.append_snapshot(meta, False)
        self._disk.release_before(LogIndex(meta.index + 1))

    def durable(self, token: int) -> None:
        """Everything up to this token is on the disk."""
        in_flight = self._in_flight
        while in_flight and in_flight[0].token <= token:
            done = in_flight.popleft()
            if done.index:
                self._syncing_count -= 1
                self._raft.persisted(done.index, done.term)
            if done.messages:
                self._peers.send(done.messages)
