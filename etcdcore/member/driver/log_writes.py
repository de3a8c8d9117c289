"""Tracks the unfinished writes to the write-ahead log, and holds back the Raft messages that depend on them.

Invariants:
1. Each write has an increasing sequence number (`token`), and the log reports finished writes in that order.
2. A message that acknowledges a write of this member is sent only after that write is durable.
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
    """One unfinished log write: the index and term of its last entry, and the messages to send once it is durable."""

    __slots__ = ("index", "messages", "term", "token")

    def __init__(self, token: int, index: LogIndex, term: Term, messages: list[Message]) -> None:
        self.token: Final = token
        self.index: Final = index
        self.term: Final = term
        self.messages: Final = messages


@final
class LogWrites:
    """The writes to the write-ahead log that have started and are not yet durable, oldest first."""

    __slots__ = ("_disk", "_in_flight", "_peers", "_raft", "_syncing_count", "_token", "growth")

    def __init__(self, raft: RawNode, disk: LogPort, peers: PeersPort) -> None:
        self._raft: Final = raft
        self._disk: Final = disk
        self._peers: Final = peers
        self._in_flight: Final[deque[_Write]] = deque()
        self._syncing_count = 0
        """The number of writes in flight that carry entries."""
        self._token = 0
        self.growth: Final = LogGrowth()

    @property
    def is_syncing(self) -> bool:
        """Whether a write with entries is in flight."""
        return self._syncing_count > 0

    @property
    def oldest(self) -> int:
        """The sequence number of the oldest log write that is not yet durable, or 0 if there is none."""
        return self._in_flight[0].token if self._in_flight else 0

    def append(
        self, entries: Sequence[Entry], hard_state: HardState | None, must_sync: bool, messages: list[Message]
    ) -> None:
        """Starts writing entries and hard state to the log. `messages` are sent once the write is durable."""
        self._token += 1
        index, term = LogIndex(0), Term(0)
        if entries:
            index, term = entries[-1].index, entries[-1].term
            self._syncing_count += 1
        self._in_flight.append(_Write(self._token, index, term, messages))
        self._disk.append(entries, hard_state, must_sync, self._token)
        self.growth.note(entries)

    def send_when_durable(self, messages: list[Message]) -> None:
        """Sends the messages once all earlier writes are durable."""
        if self._in_flight:
            self._in_flight[-1].messages.extend(messages)
        else:
            self._peers.send(messages)

    def append_snapshot(self, meta: SnapshotMeta, is_installed: bool) -> int:
        """Starts writing a snapshot's index and term to the log, and returns the sequence number of that write.

        `is_installed` means that the snapshot came from the leader and replaces the log.
        """
        self._token += 1
        self._disk.append_snapshot(meta, is_installed, self._token)
        return self._token

    def truncate(self, meta: SnapshotMeta) -> None:
        """Records a snapshot at `meta.index` in the log, and deletes the log segments that the snapshot covers.

        The caller must first sync the storage engine to disk up to that index.
        """
        self.append_snapshot(meta, is_installed=False)
        self._disk.release_before(LogIndex(meta.index + 1))

    def durable(self, token: int) -> None:
        """Handles the completion of all log writes up to the sequence number `token`.

        Reports their entries to Raft as persisted, and sends the messages that were waiting for these writes.
        """
        in_flight = self._in_flight
        while in_flight and in_flight[0].token <= token:
            done = in_flight.popleft()
            if done.index:
                self._syncing_count -= 1
                self._raft.persisted(done.index, done.term)
            if done.messages:
                self._peers.send(done.messages)
