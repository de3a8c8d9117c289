"""The tail of the log that is not durable yet, and the disk writes in flight for that tail.

An entry is first new, then in progress (being written to disk), and finally stable (durable, and removed from the
tail). `offset` is the index of the tail's first entry.

Example, starting with offset 5:

    append 5 and 6, take_entries     write A begins, with entries 5 and 6
    append 7, take_entries           write B begins, with entry 7
    persisted 6                      write A is done; 5 and 6 are stable, and the offset is 7
    a new leader replaces entry 7    write B is obsolete; the new entry 7 needs another write

Invariants:
1. entries[i].index == offset + i; offset <= in_progress <= offset + len(entries).
2. Writes complete in the order in which they began. A completed write does not make an index stable if the entry at
   that index was replaced after the write began.
"""

from typing import Final, final

from etcdcore.raft.messages import Entry, Snapshot
from etcdcore.types import LogIndex, Term


@final
class _Write:
    """A pending disk write of the log entries from one Ready. `index` and `term` identify the last written entry.

    `valid_index` is the last written index that still belongs to the log. It starts at `index`, and drops if a new
    leader overwrites some of the entries while the write is in flight.
    """

    __slots__ = ("index", "is_snapshot", "term", "valid_index")

    def __init__(self, index: LogIndex, term: Term, is_snapshot: bool) -> None:
        self.index: Final = index
        self.term: Final = term
        self.is_snapshot: Final = is_snapshot
        self.valid_index = index


@final
class Unstable:
    """The log entries that are not yet known to be durable, and a preceding snapshot that is not yet installed."""

    __slots__ = ("_writes", "entries", "in_progress", "offset", "snapshot", "snapshot_in_progress")

    def __init__(self, offset: LogIndex) -> None:
        self.offset = offset
        self.in_progress = offset
        self.entries: list[Entry] = []
        self.snapshot: Snapshot | None = None
        self.snapshot_in_progress = False
        self._writes: list[_Write] = []

    def last_index(self) -> LogIndex:
        """Returns the last index of the whole log, even if the unstable tail is empty."""
        return LogIndex(self.offset + len(self.entries) - 1)

    def append_one(self, entry: Entry) -> None:
        """Appends one entry that this member has created as the leader. It must directly follow the last entry."""
        assert entry.index == self.offset + len(self.entries)  # invariant 1
        self.entries.append(entry)

    def append(self, entries: list[Entry]) -> None:
        """Appends entries. They replace all existing entries from their first index on."""
        first = entries[0].index
        count = len(self.entries)
        if first == self.offset + count:
            self.entries.extend(entries)
            return
        assert first < self.offset + count, f"a gap before {first}, the log ends at {self.last_index()}"  # invariant 1
        self._clip_writes(LogIndex(first - 1))
        if first <= self.offset:
            self.offset = first
            self.in_progress = first
            self.entries = list(entries)
            return
        if first < self.in_progress:
            self.in_progress = first
        del self.entries[first - self.offset :]
        self.entries.extend(entries)

    def restore(self, snapshot: Snapshot) -> None:
        """Discards all entries, so that the log continues at the index after the snapshot."""
        self._clip_writes(snapshot.meta.index)
        self.offset = LogIndex(snapshot.meta.index + 1)
        self.in_progress = self.offset
        self.entries = []
        self.snapshot = snapshot
        self.snapshot_in_progress = False

    def has_new(self) -> bool:
        """Returns whether there are entries or a snapshot that no Ready has handed out yet."""
        return self.in_progress - self.offset < len(self.entries) or (
            self.snapshot is not None and not self.snapshot_in_progress
        )

    def take_snapshot(self) -> Snapshot | None:
        """Returns the snapshot that is waiting to be installed, or None. Each snapshot is returned only once."""
        snapshot = self.snapshot
        if snapshot is None or self.snapshot_in_progress:
            return None
        self.snapshot_in_progress = True
        self._writes.append(_Write(snapshot.meta.index, snapshot.meta.term, True))
        return snapshot

    def take_entries(self) -> list[Entry]:
        """Returns the entries that no Ready has carried yet, and records that they are being written to disk."""
        new = self.entries[self.in_progress - self.offset :]
        if new:
            last = new[len(new) - 1]
            self.in_progress = LogIndex(last.index + 1)
            self._writes.append(_Write(last.index, last.term, False))
        return new

    def persisted(self, index: LogIndex, term: Term) -> bool:
        """Records that the disk write ending at (index, term) is durable, as are all earlier writes.

        The durable entries are removed from the unstable tail. Returns whether there were any.
        """
        # Several pending writes may end at the same position. Take the oldest: the later ones may not be durable yet.
        position = -1
        for i in range(len(self._writes)):
            if self._writes[i].index == index and self._writes[i].term == term:
                position = i
                break
        if position < 0:
            return False
        valid_index = self._writes[position].valid_index
        for i in range(position + 1):
            if self._writes[i].is_snapshot:
                self._snapshot_written(self._writes[i].index)
        del self._writes[: position + 1]
        if valid_index < self.offset or self.snapshot is not None:
            return False
        assert valid_index < self.in_progress, f"{valid_index} is durable, handed out up to {self.in_progress - 1}"
        del self.entries[: valid_index - self.offset + 1]
        self.offset = LogIndex(valid_index + 1)
        return True

    def snapshot_applied(self, index: LogIndex) -> None:
        """Records that the caller has installed a snapshot up to `index`. An installed snapshot is durable."""
        self._snapshot_written(index)

    def check_invariants(self) -> None:
        """Asserts that the entries are contiguous from `offset`, and that `in_progress` lies within their range."""
        expected: int = self.offset
        for entry in self.entries:
            assert entry.index == expected, f"expected index {expected}, got {entry.index}"  # invariant 1
            expected += 1
        assert self.offset <= self.in_progress <= expected  # invariant 1
        snapshot = self.snapshot
        assert snapshot is None or snapshot.meta.index == self.offset - 1

    def _snapshot_written(self, index: LogIndex) -> None:
        snapshot = self.snapshot
        if snapshot is not None and self.snapshot_in_progress and snapshot.meta.index <= index:
            self.snapshot = None
            self.snapshot_in_progress = False

    def _clip_writes(self, index: LogIndex) -> None:
        for write in self._writes:
            if write.valid_index > index:
                write.valid_index = index
