"""Checks an ensemble run: Raft's safety properties, one history on all members, and linearizability for etcd clients.

Revisions give the order of operations. The history is linearizable if each write is at the revision that its client
got, each read returns the state at its revision, and the revisions agree with real-time order.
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
from tests.simulation.harness.raft_checks import RaftChecks


@dataclass(slots=True)
class Operation:
    """One request of an etcd client. `revision` is 0 until the request succeeds, and `written` is empty for a read."""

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


class _Observer(RevisionListener):
    """Compares each revision that one Raft member applies with the same revision on the other members."""

    def __init__(self, checker: EnsembleChecker, member: Member) -> None:
        self._checker: Final = checker
        self._member: Final = member
        self._revision = member.revision()

    def revision_applied(self, revision: int, events: list[KeyEvent], proposal: Proposal | None, note: bytes) -> None:
        assert revision > self._revision, f"{self._member.member_id:x} went back from {self._revision} to {revision}"
        self._revision = revision
        writes = tuple((event.kv.key, event.kv.value) for event in events)
        known = self._checker.history.setdefault(revision, writes)
        assert known == writes, f"revision {revision} is {known} and, on {self._member.member_id:x}, {writes}"

    def batch_applied(self) -> None:
        return

    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        return []

    def write_state_changed(self, error: CoreError | None) -> None:
        return

    def state_replaced(self, revision: int) -> None:
        assert revision >= self._revision
        self._checker.skipped.append((self._revision, revision))
        self._revision = revision
        self._checker.snapshots_installed += 1

    def member_failed(self, error: BaseException) -> None:
        return


def _entry_at(log: MemoryStorage, index: LogIndex) -> Entry:
    return log.entries(index, LogIndex(index + 1), 1)[0]


class EnsembleChecker:
    """Collects and checks the etcd clients' operations in one run.

    `history` maps each revision to its writes, as seen on the first member that applied the revision.
    """

    def __init__(self) -> None:
        self.raft_checks: Final = RaftChecks()
        self.history: Final[dict[int, tuple[tuple[bytes, bytes], ...]]] = {}
        self.operations: Final[list[Operation]] = []
        self.snapshots_installed = 0
        self.skipped: Final[list[tuple[int, int]]] = []
        """The revision ranges (exclusive start, inclusive end) that some member received only as part of a snapshot."""
        self._seen: Final[dict[MemberId, Entry]] = {}
        """The last checked entry of each member's log."""

    def observer(self, member: Member) -> RevisionListener:
        """Returns a listener that checks the revisions of a member that has just started."""
        return _Observer(self, member)

    @contextmanager
    def watching(self) -> Iterator[None]:
        """While the `with` block runs, checks every log entry that any member applies."""
        apply_entry = CommittedEntries._apply_entry
        raft_checks = self.raft_checks

        def watched(committed: CommittedEntries, entry: Entry) -> None:
            raft_checks.entry_applied(committed._raft.member_id, committed._raft.term, entry)
            apply_entry(committed, entry)

        with patch.object(CommittedEntries, "_apply_entry", watched):
            yield

    def check_member(self, member: Member) -> None:
        """Checks a member's invariants and its new log entries. The scenario calls this periodically."""
        raft = member._raft
        raft.check_invariants()
        log = member._log
        log.check_invariants()
        if raft.is_leader:
            self.raft_checks.leader_seen(raft.member_id, raft.term, raft._machine.log)
        first = log.first_index()
        seen = self._seen.get(member.member_id)
        if seen is not None and first <= seen.index <= log.last_index() and _entry_at(log, seen.index) is seen:
            first = LogIndex(seen.index + 1)  # Earlier entries are unchanged: only a log's tail is replaced.
        for index in range(first, log.last_index() + 1):
            entry = self._seen[member.member_id] = _entry_at(log, LogIndex(index))
            self.raft_checks.entry_written(entry, log.term(LogIndex(index - 1)))

    def member_died(self, member_id: MemberId) -> None:
        self.raft_checks.member_crashed(member_id)

    # --- at the end ---

    def check(self) -> None:
        """Runs the final checks. Raises AssertionError on a violation."""
        self.raft_checks.check_no_violations()
        self._check_writes()
        self._check_reads()
        self._check_order()

    def _check_writes(self) -> None:
        """Checks that each acknowledged write is at its revision, no refused write is applied, and none is applied
        twice.
        """
        found: dict[bytes, int] = {}
        for revision in sorted(self.history):
            for key, value in self.history[revision]:
                if key.startswith(b"/"):
                    continue  # This key belongs to the ZooKeeper tree, which is checked against another history.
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
                assert before < revision, (
                    f"{operation.process} submitted {number} before {operation}, but the log has them reversed"
                )
                latest[operation.process] = (operation.number, revision)

    def _check_reads(self) -> None:
        """Checks that each read returned its key's value at the read's revision."""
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
        """Checks that an operation that began after another one was answered is ordered after it."""
        answered = sorted((one for one in self.operations if one.revision), key=lambda one: one.answered_s)
        asked = sorted(answered, key=lambda one: one.asked_s)
        highest = 0
        position = 0
        for operation in asked:
            while position < len(answered) and answered[position].answered_s < operation.asked_s:
                highest = max(highest, answered[position].revision)
                position += 1
            is_late = operation.revision < highest or (operation.written and operation.revision == highest)
            assert not is_late, f"{operation} began after {highest} was acknowledged, but is not ordered after it"
