"""A member's disk in the Raft simulator. It holds the Raft log and the storage engine, and simulates crashes."""

from collections import deque
from collections.abc import Sequence
from random import Random
from typing import Final

from etcdcore.member.ports import LogPort
from etcdcore.member.state.applied_state import read_applied_index
from etcdcore.raft.messages import ConfState, Entry, HardState, Snapshot, SnapshotMeta
from etcdcore.raft.storage import MemoryStorage
from etcdcore.storage.memory_engine import MemoryEngine
from etcdcore.types import LogIndex, Term
from tests.simulation.harness.raft_checks import RaftChecks


class Write:
    """A log write that is not durable yet. If `replacing` is set, the write replaces the log with that snapshot."""

    def __init__(
        self,
        due: int,
        token: int,
        entries: Sequence[Entry] = (),
        hard_state: HardState | None = None,
        replacing: SnapshotMeta | None = None,
    ) -> None:
        self.due: Final = due
        self.token: Final = token
        self.entries: Final = list(entries)
        self.hard_state: Final = hard_state
        self.replacing: Final = replacing
        self.release_before = LogIndex(0)


class Disk(LogPort):
    """A simulated Raft log whose writes become durable in order, each after at most `delay_max` steps.

    `log` is the copy of the log in the process's memory.
    """

    def __init__(self, conf_state: ConfState, rng: Random, checkers: RaftChecks) -> None:
        self._rng: Final = rng
        self._checkers: Final = checkers
        self.engine = MemoryEngine()
        self.log = MemoryStorage()
        self.now = 0
        self.delay_max = 0
        self._hard_state = HardState()
        self._base = SnapshotMeta(LogIndex(0), Term(0), conf_state)
        self._entries: Final[list[Entry]] = []
        self._pending: Final[deque[Write]] = deque()

    # --- LogPort ---

    def append(self, entries: Sequence[Entry], hard_state: HardState | None, must_sync: bool, token: int) -> None:
        assert must_sync or not entries
        for entry in entries:
            self._checkers.entry_written(entry, self.log.term(LogIndex(entry.index - 1)))
        self._pending.append(Write(self._due(), token, entries, hard_state))

    def append_snapshot(self, meta: SnapshotMeta, is_installed: bool, token: int) -> None:
        self._pending.append(Write(self._due(), token, replacing=meta if is_installed else None))

    def release_before(self, index: LogIndex) -> None:
        if self._pending:
            self._pending[-1].release_before = index
        else:
            self._truncate_before(index)

    # --- durability and crashes ---

    def _due(self) -> int:
        return self.now + self._rng.randint(0, self.delay_max)

    def last_index(self) -> int:
        """Returns the index of the last durable entry."""
        return self._base.index + len(self._entries)

    def complete_due(self) -> int:
        """Makes the oldest pending write durable if its delay has passed. Returns the write's id, or else 0."""
        if not self._pending or self._pending[0].due > self.now:
            return 0
        return self._complete()

    def _complete(self) -> int:
        write = self._pending.popleft()
        if write.replacing is not None:
            self._base = write.replacing
            self._entries.clear()
        self._write_entries(write.entries)
        if write.hard_state is not None:
            self._hard_state = write.hard_state
        self._truncate_before(write.release_before)
        return write.token

    def _write_entries(self, entries: list[Entry]) -> None:
        if not entries:
            return
        position = entries[0].index - self._base.index - 1
        assert 0 <= position <= len(self._entries), f"a gap on the disk before {entries[0].index}"
        del self._entries[position:]
        self._entries.extend(entries)

    def _truncate_before(self, index: LogIndex) -> None:
        count = index - 1 - self._base.index
        if count > 0:
            self._base = SnapshotMeta(LogIndex(index - 1), self._entries[count - 1].term, self._base.conf_state)
            del self._entries[:count]

    def crash(self) -> None:
        """Simulates a crash, which only a random prefix of the pending writes survives.

        Some entries of the next write may survive too, without that write's HardState.
        """
        rng = self._rng
        for _ in range(rng.randint(0, len(self._pending))):
            self._complete()
        if self._pending and self._pending[0].replacing is None and rng.random() < 0.5:
            entries = self._pending[0].entries
            self._write_entries(entries[: rng.randint(0, len(entries))])
        self._pending.clear()
        self.engine.crash()

    def load(self) -> MemoryStorage:
        """Returns the log as a restarted member finds it. Completes an interrupted snapshot installation."""
        successor = self.engine.successor
        if successor is not None and read_applied_index(self.engine) < self._base.index:
            # The log records that a snapshot replaces the engine, and the crash came before the replacement.
            self.engine.replace_with(successor)
            self.engine = successor
        self.engine.remove_leftovers()
        self.log = MemoryStorage()
        self.log.apply_snapshot(Snapshot(self._base))
        self.log.append([Entry(entry.index, entry.term, entry.kind, entry.data) for entry in self._entries])
        self.log.set_hard_state(self._hard_state)
        return self.log
