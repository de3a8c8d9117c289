"""Counts how much the log has grown since the store was last synced to disk (the last checkpoint)."""

from collections.abc import Sequence
from typing import final

from etcdcore.raft.messages import Entry


@final
class LogGrowth:
    """The number of entries and bytes appended to the log since the store was last synced to disk."""

    __slots__ = ("bytes", "entries", "total_bytes")

    def __init__(self) -> None:
        self.bytes = 0
        self.entries = 0
        self.total_bytes = 0
        """The bytes appended to the log since the member was opened. `reset` does not clear this total."""

    def note(self, entries: Sequence[Entry]) -> None:
        """Counts newly appended entries."""
        self.entries += len(entries)
        added = 0
        for entry in entries:
            added += len(entry.data)
        self.bytes += added
        self.total_bytes += added

    def reset(self) -> None:
        """Sets the counts of entries and bytes to 0. Called when the store is synced to disk."""
        self.bytes = self.entries = 0
