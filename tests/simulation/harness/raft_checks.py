"""Checks the safety properties of the Raft paper (figure 3) throughout a run.

Violations are collected, not raised, so that each test can assert on one property and on how often it was checked.
"""

from etcdcore.raft.log import RaftLog
from etcdcore.raft.messages import Entry
from etcdcore.types import LogIndex, MemberId, Term


class SafetyProperty:
    """One safety property, with the number of times it was checked and its violations."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.check_count = 0
        self.violations: list[str] = []

    def check(self, holds: bool, text: str) -> None:
        self.check_count += 1
        if not holds:
            self.violations.append(text)


class RaftChecks:
    """Checks every leader, written entry, applied entry and read that the simulator reports."""

    def __init__(self) -> None:
        self.election_safety = SafetyProperty("election safety")
        self.leader_append_only = SafetyProperty("leader append-only")
        self.log_matching = SafetyProperty("log matching")
        self.leader_completeness = SafetyProperty("leader completeness")
        self.state_machine_safety = SafetyProperty("state machine safety")
        self.linearizable_reads = SafetyProperty("linearizable reads")
        self.leaders: dict[Term, MemberId] = {}
        self.committed: dict[LogIndex, tuple[Term, bytes]] = {}
        self._committed_in: dict[LogIndex, Term] = {}
        self._entries: dict[tuple[LogIndex, Term], tuple[Term, int, bytes]] = {}
        self._index_of: dict[bytes, LogIndex] = {}
        self._leader_logs: dict[MemberId, tuple[Term, dict[LogIndex, Term]]] = {}

    def properties(self) -> list[SafetyProperty]:
        return [
            self.election_safety,
            self.leader_append_only,
            self.log_matching,
            self.leader_completeness,
            self.state_machine_safety,
            self.linearizable_reads,
        ]

    def check_no_violations(self) -> None:
        for safety in self.properties():
            assert not safety.violations, f"{safety.name}: {safety.violations[:3]}"

    def leader_seen(self, member_id: MemberId, term: Term, log: RaftLog) -> None:
        """Checks a member that considers itself the leader. The simulator calls this repeatedly during a run."""
        known = self.leaders.setdefault(term, member_id)
        self.election_safety.check(known == member_id, f"{known} and {member_id} lead in term {term}")
        terms = {LogIndex(index): log.term(LogIndex(index)) for index in range(log.first_index(), log.last_index() + 1)}
        previous = self._leader_logs.get(member_id)
        if previous is None or previous[0] != term:
            self._check_complete(member_id, term, log, terms)
        else:
            for index, entry_term in previous[1].items():
                if index >= log.first_index():
                    self.leader_append_only.check(
                        terms.get(index) == entry_term, f"leader {member_id} of {term} changed its entry {index}"
                    )
        self._leader_logs[member_id] = (term, terms)

    def member_crashed(self, member_id: MemberId) -> None:
        self._leader_logs.pop(member_id, None)

    def entry_written(self, entry: Entry, previous_term: Term) -> None:
        """Checks Raft's log matching property for a written entry.

        Entries with the same index and term must have the same content and the same previous term. By induction, the
        logs are then equal up to that index.
        """
        key = (entry.index, entry.term)
        value = (previous_term, entry.kind, entry.data)
        known = self._entries.setdefault(key, value)
        self.log_matching.check(known == value, f"{key} is {known} and {value}")

    def entry_applied(self, member_id: MemberId, term: Term, entry: Entry) -> None:
        value = (entry.term, entry.data)
        known = self.committed.setdefault(entry.index, value)
        self.state_machine_safety.check(
            known == value, f"{member_id} applied {value} at {entry.index}, another {known}"
        )
        self._committed_in.setdefault(entry.index, term)
        if entry.data and entry.kind == 0:
            index = self._index_of.setdefault(entry.data, entry.index)
            self.state_machine_safety.check(index == entry.index, f"{entry.data!r} is at {index} and {entry.index}")

    def snapshot_installed(self, member_id: MemberId, values: list[bytes], expected: list[bytes]) -> None:
        """Checks that an installed snapshot has the state that the log entries up to its index produce."""
        self.state_machine_safety.check(values == expected, f"a snapshot at {member_id}: {values} != {expected}")

    def read_answered(self, revision: int, floor: int) -> None:
        self.linearizable_reads.check(revision >= floor, f"read at {revision}, {floor} was there before it was asked")

    def _check_complete(self, member_id: MemberId, term: Term, log: RaftLog, terms: dict[LogIndex, Term]) -> None:
        for index, (entry_term, _) in self.committed.items():
            # A stale leader of an earlier term need not have the entries that a later leader has committed.
            if self._committed_in[index] < term and index >= log.first_index():
                self.leader_completeness.check(
                    terms.get(index) == entry_term, f"leader {member_id} of {term} lacks {index}"
                )
