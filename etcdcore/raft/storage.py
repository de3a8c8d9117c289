"""`Storage`, the interface through which Raft reads the log, and `MemoryStorage`, the log's tail in memory.

Invariants of MemoryStorage:
1. Entries are contiguous: entry i has index offset + 1 + i, where offset is the last compacted index.
2. The term at offset is kept, because an append message carries the index and term of the preceding entry.
"""

from abc import ABC, abstractmethod
from typing import Final, final

from etcdcore.errors import LogCompacted, LogUnavailable
from etcdcore.raft.encoding import ENTRY_HEADER_BYTES
from etcdcore.raft.messages import NO_INDEX, NO_TERM, ConfState, Entry, HardState, Snapshot, SnapshotMeta
from etcdcore.types import LogIndex, Term


class Storage(ABC):
    """The interface through which Raft reads the log.

    The caller adds each Ready's entries to the storage immediately, and reports separately when they are durable.
    """

    @abstractmethod
    def initial_state(self) -> tuple[HardState, ConfState]:
        """Returns the hard state, and the configuration at the applied index."""

    @abstractmethod
    def first_index(self) -> LogIndex:
        """Returns the index of the first entry, or last_index + 1 if the log is empty."""

    @abstractmethod
    def last_index(self) -> LogIndex:
        """Returns the index of the last entry, or the snapshot's index if no entry follows it."""

    @abstractmethod
    def term(self, index: LogIndex) -> Term:
        """Returns the term at an index from first_index - 1 to last_index. Raises LogCompacted or LogUnavailable."""

    @abstractmethod
    def entries(self, low: LogIndex, high: LogIndex, bytes_max: int) -> list[Entry]:
        """Returns the entries in [low, high) that fit into `bytes_max`, but at least one.

        Raises LogCompacted or LogUnavailable.
        """

    @abstractmethod
    def snapshot(self) -> Snapshot | None:
        """Returns the snapshot for members that need compacted entries, or None if there is none yet."""


NO_LIMIT: Final = 1 << 62
"""A size limit so large that any list of entries fits. Pass it as `bytes_max` to read all entries."""


def size_of(entries: list[Entry]) -> int:
    """Returns the encoded size of the entries, in bytes."""
    size = 0
    for entry in entries:
        size += ENTRY_HEADER_BYTES + len(entry.data)
    return size


def limit_entries(entries: list[Entry], bytes_max: int) -> list[Entry]:
    """Returns the longest prefix of the entries that fits into `bytes_max`, but at least one entry."""
    size = 0
    for position in range(len(entries)):
        size += ENTRY_HEADER_BYTES + len(entries[position].data)
        if size > bytes_max and position > 0:
            return entries[:position]
    return entries


@final
class MemoryStorage(Storage):
    """A Raft log that is held in memory.

    The members that bootstrap a cluster must all pass the same `conf_state`, the initial membership. A member that
    joins a running cluster passes None, and learns the membership from the leader's snapshot.
    """

    def __init__(self, conf_state: ConfState | None = None) -> None:
        initial = ConfState() if conf_state is None else conf_state
        self._hard_state = HardState()
        self._conf_state = initial
        self._snapshot = Snapshot(SnapshotMeta(NO_INDEX, NO_TERM, initial))
        self._offset: LogIndex = NO_INDEX
        self._offset_term: Term = NO_TERM
        self._entries: list[Entry] = []

    def initial_state(self) -> tuple[HardState, ConfState]:
        return self._hard_state, self._conf_state

    def first_index(self) -> LogIndex:
        return LogIndex(self._offset + 1)

    def last_index(self) -> LogIndex:
        return LogIndex(self._offset + len(self._entries))

    def term(self, index: LogIndex) -> Term:
        position = index - self._offset - 1
        if position == -1:
            return self._offset_term
        if position < 0:
            raise LogCompacted(f"the log starts at {self._offset + 1}, asked for {index}")
        if position >= len(self._entries):
            raise LogUnavailable(f"the log ends at {self.last_index()}, asked for {index}")
        return self._entries[position].term

    def entries(self, low: LogIndex, high: LogIndex, bytes_max: int) -> list[Entry]:
        start = low - self._offset - 1
        end = high - self._offset - 1
        if start < 0:
            raise LogCompacted(f"the log starts at {self._offset + 1}, asked for {low}")
        if end > len(self._entries):
            raise LogUnavailable(f"the log ends at {self.last_index()}, asked for up to {high}")
        end = min(end, start + 1 + bytes_max // ENTRY_HEADER_BYTES)  # No more fit, and the rest may be long.
        return limit_entries(self._entries[start:end], bytes_max)

    def snapshot(self) -> Snapshot | None:
        return self._snapshot if self._snapshot.meta.index > NO_INDEX else None

    # --- updates by the driver ---

    def set_hard_state(self, state: HardState) -> None:
        """Sets the hard state, either from a Ready or from disk at startup."""
        self._hard_state = state

    def set_conf_state(self, state: ConfState) -> None:
        """Sets the cluster configuration at startup. `state` must be the configuration as of the applied index."""
        self._conf_state = state

    def append(self, entries: list[Entry]) -> None:
        """Appends a Ready's entries. They replace all existing entries from their first index on."""
        if not entries:
            return
        first = entries[0].index
        if first <= self._offset:
            entries = [entry for entry in entries if entry.index > self._offset]
            if not entries:
                return
            first = entries[0].index
        position = first - self._offset - 1
        if position == len(self._entries):
            self._entries.extend(entries)
            return
        # This checks invariant 1.
        assert position < len(self._entries), f"a gap before {first}, the log ends at {self.last_index()}"
        del self._entries[position:]
        self._entries.extend(entries)

    def compaction_index(self, index: LogIndex, entries_max: int, bytes_max: int) -> LogIndex:
        """Returns the index at which to compact the log, which is at most `index`.

        Between the returned index and `index`, at most `entries_max` entries and `bytes_max` bytes remain.
        """
        boundary: int = index
        while boundary > max(self._offset, index - entries_max):
            bytes_max -= len(self._entries[boundary - self._offset - 1].data)
            if bytes_max < 0:
                break
            boundary -= 1
        return LogIndex(boundary)

    def compact(self, index: LogIndex) -> None:
        """Drops the entries up to and including `index`, which must be applied. Does nothing if they are gone."""
        count = index - self._offset
        if count <= 0:
            return
        assert count <= len(self._entries), f"compaction at {index}, the log ends at {self.last_index()}"
        self._offset_term = self._entries[count - 1].term  # invariant 2
        self._offset = index
        del self._entries[:count]

    def create_snapshot(self, index: LogIndex, conf_state: ConfState, data: bytes = b"") -> Snapshot:
        """Creates a snapshot at `index`, which must be applied. The method `snapshot` returns it from now on."""
        snapshot = Snapshot(SnapshotMeta(index, self.term(index), conf_state), data)
        self._snapshot = snapshot
        self._conf_state = conf_state
        return snapshot

    def apply_snapshot(self, snapshot: Snapshot) -> None:
        """Discards all entries, so that the log continues after a snapshot that was received or read from disk."""
        self._snapshot = snapshot
        self._conf_state = snapshot.meta.conf_state
        self._offset = snapshot.meta.index
        self._offset_term = snapshot.meta.term
        self._entries = []

    def check_invariants(self) -> None:
        """Asserts that the entries are contiguous and that their terms never decrease."""
        expected = self._offset + 1
        term: int = self._offset_term
        for entry in self._entries:
            assert entry.index == expected, f"expected index {expected}, got {entry.index}"  # invariant 1
            assert entry.term >= term, f"term goes back from {term} to {entry.term} at {entry.index}"
            expected += 1
            term = entry.term
