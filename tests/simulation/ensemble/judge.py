"""What must hold of an ensemble: Raft's promises, one history on all members, and what clients were told of it.

Revisions are the witness of the order in which things happened. If each write is in the history at the revision that
its client was told, each read shows the history at its revision, and revisions respect who was answered before who
asked, then the history is linearizable.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final
from unittest.mock import patch

from etcdcore import CoreError, KeyEvent, Member, Proposal, RevisionListener
from etcdcore.member.driver.committed_entries import CommittedEntries
from etcdcore.raft.messages import Entry
from etcdcore.raft.storage import MemoryStorage
from etcdcore.types import LogIndex, MemberId
from tests.simulation.harness.raft_checks import Checkers


@dataclass(slots=True)
class Operation:
    """One request of a client. `revision` is 0 until it is answered; a put of an empty value is a read."""

    process: str
    number: int
    key: bytes
    written: bytes
    asked_s: float
    answered_s: float = 0.0
    revision: int = 0
    read: bytes = b""
    is_unknown: bool = False
    error: str = ""


class _Witness(RevisionListener):
    """Tells the judge what one process was told."""

    def __init__(self, judge: Judge, member: Member) -> None:
        self._judge: Final = judge
        self._member: Final = member
        self._revision = member.revision()

    def revision_applied(self, revision: int, events: list[KeyEvent], proposal: Proposal | None, note: bytes) -> None:
        assert revision > self._revision, f"{self._member.member_id:x} went back from {self._revision} to {revision}"
        self._revision = revision
        told = tuple((event.kv.key, event.kv.value) for event in events)
        known = self._judge.history.setdefault(revision, told)
        assert known == told, f"revision {revision} is {known} and, on {self._member.member_id:x}, {told}"

    def batch_applied(self) -> None:
        return

    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        return []

    def write_state_changed(self, error: CoreError | None) -> None:
        return

    def state_replaced(self, revision: int) -> None:
        assert revision >= self._revision
        self._judge.skipped.append((self._revision, revision))
        self._revision = revision
        self._judge.snapshots_installed += 1

    def member_failed(self, error: BaseException) -> None:
        return


def _entry_at(log: MemoryStorage, index: LogIndex) -> Entry:
    return log.entries(index, LogIndex(index + 1), 1)[0]


class Judge:
    """`history`: every revision with what it wrote, as the first member that applied it tells."""

    def __init__(self) -> None:
        self.checkers: Final = Checkers()
        self.history: Final[dict[int, tuple[tuple[bytes, bytes], ...]]] = {}
        self.operations: Final[list[Operation]] = []
        self.snapshots_installed = 0
        self.skipped: Final[list[tuple[int, int]]] = []
        """Revisions that a member has only as part of a snapshot: above the first, up to the second."""
        self._seen: Final[dict[MemberId, Entry]] = {}
        """The last entry of each member's log that was looked at."""

    def witness(self, member: Member) -> RevisionListener:
        """For a process that begins."""
        return _Witness(self, member)

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Every entry that a member applies comes by here."""
        apply_entry = CommittedEntries._apply_entry
        checkers = self.checkers

        def watched(committed: CommittedEntries, entry: Entry) -> None:
            checkers.entry_applied(committed._raft.member_id, committed._raft.term, entry)
            apply_entry(committed, entry)

        with patch.object(CommittedEntries, "_apply_entry", watched):
            yield

    def look(self, member: Member) -> None:
        """At a member's log, now and then."""
        raft = member._raft
        raft.check_invariants()
        log = member._log
        log.check_invariants()
        if raft.is_leader:
            self.checkers.leader_seen(raft.member_id, raft.term, raft._machine.log)
        first = log.first_index()
        seen = self._seen.get(member.member_id)
        if seen is not None and first <= seen.index <= log.last_index() and _entry_at(log, seen.index) is seen:
            first = LogIndex(seen.index + 1)  # What is before it was there the last time: a log is cut from its end.
        for index in range(first, log.last_index() + 1):
            entry = self._seen[member.member_id] = _entry_at(log, LogIndex(index))
            self.checkers.entry_written(entry, log.term(LogIndex(index - 1)))

    def member_died(self, member_id: MemberId) -> None:
        self.checkers.member_crashed(member_id)

    # --- at the end ---

    def check(self) -> None:
        """Raises AssertionError."""
        self.checkers.check_all_kept()
        self._check_writes()
        self._check_reads()
        self._check_order()

    def _check_writes(self) -> None:
        """Acknowledged writes are where their clients were told; refused ones are nowhere; the rest once or never."""
        found: dict[bytes, int] = {}
        for revision in sorted(self.history):
            for key, value in self.history[revision]:
                if key.startswith(b"/"):
                    continue  # A bridge's; its clients have a history of their own.
                assert value not in found, f"{value!r} was written at {found[value]} and again at {revision}"
                found[value] = revision
        latest: dict[str, tuple[int, int]] = {}
        for operation in self.operations:
            if not operation.written:
                continue
            revision = found.get(operation.written, 0)
            if operation.revision:
                assert revision == operation.revision, f"{operation} is in the history at {revision}"
            else:
                assert operation.is_unknown or not revision, (
                    f"{operation} was reported as not applied, but is at {revision}"
                )
            if revision:
                number, before = latest.get(operation.process, (0, 0))
                assert before < revision, f"{operation.process} submitted {number} before {operation}, not so the log"
                latest[operation.process] = (operation.number, revision)

    def _check_reads(self) -> None:
        """Each shows its key as it was at its revision."""
        reads = sorted(
            (operation for operation in self.operations if not operation.written and operation.revision),
            key=lambda operation: operation.revision,
        )
        state: dict[bytes, bytes] = {}
        revisions = sorted(self.history)
        position = 0
        for read in reads:
            while position < len(revisions) and revisions[position] <= read.revision:
                state.update(self.history[revisions[position]])
                position += 1
            assert state.get(read.key, b"") == read.read, f"{read}: it was {state.get(read.key)!r}"

    def _check_order(self) -> None:
        """Who asks after another was answered comes after him."""
        answered = sorted((one for one in self.operations if one.revision), key=lambda one: one.answered_s)
        asked = sorted(answered, key=lambda one: one.asked_s)
        highest = 0
        position = 0
        for operation in asked:
            while position < len(answered) and answered[position].answered_s < operation.asked_s:
                highest = max(highest, answered[position].revision)
                position += 1
            is_late = operation.revision < highest or (operation.written and operation.revision == highest)
            assert not is_late, f"{operation} comes after {highest} was answered"
