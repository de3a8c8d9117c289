"""A cluster of the product's Raft members on simulated disks and a simulated network, run step by step from a seed."""

from functools import partial
from random import Random
from typing import Final

from etcdcore.apply.commands import Put
from etcdcore.apply.results import Outcome
from etcdcore.errors import CoreError, ProposalDropped, is_outcome_unknown
from etcdcore.member.proposals import Proposal
from etcdcore.raft.messages import MSG_SNAPSHOT, ConfChangeV2, ConfState, Message
from etcdcore.raft.raw_node import RawNode
from etcdcore.raft.replicator import RaftConfig
from etcdcore.types import MemberId, Term
from tests.simulation.harness.raft_checks import RaftChecks
from tests.simulation.raft.disk import Disk
from tests.simulation.raft.member import Member
from tests.simulation.raft.network import Network


class Answer(Proposal):
    """Records the outcome of a put, a read or a membership change. A read must return at least the revision `floor`."""

    def __init__(self, cluster: "Cluster", value: bytes = b"", floor: int = 0) -> None:
        self._cluster: Final = cluster
        self._value: Final = value
        self._floor: Final = floor
        self.is_applied = False
        self.is_dropped = False

    def applied(self, result: Outcome | int) -> None:
        assert not self.is_applied and not self.is_dropped, f"{self._value!r} was answered twice"
        self.is_applied = True
        if isinstance(result, int):
            self._cluster.reads_answered += 1
            self._cluster.checkers.read_answered(result, self._floor)
        elif self._value:
            self._cluster.acknowledged.append(self._value)

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        assert not self.is_applied and not self.is_dropped, f"{self._value!r} was answered twice"
        self.is_dropped = True
        if self._value and (is_decided or not is_outcome_unknown(error)):
            self._cluster.refused[self._value] = error


class Cluster:
    """A simulated Raft cluster with the members 1 to `member_count`.

    The first `voter_count` members form the initial configuration, and the others wait to be added.
    """

    def __init__(
        self,
        seed: int,
        member_count: int,
        voter_count: int | None = None,
        pre_vote: bool = True,
        check_quorum: bool = True,
        inflight_max: int = 4,
    ) -> None:
        self.seed = seed
        self.rng = Random(seed)
        self.now = 0
        self.network = Network(self.rng)
        self.checkers = RaftChecks()
        self.disk_delay_max = 0
        self.tick_probability = 1.0
        self.acknowledged: list[bytes] = []
        self.refused: dict[bytes, CoreError] = {}
        """The puts that failed with an error that guarantees that the put was not applied."""
        self.reads_answered = 0
        self.copies: dict[bytes, list[list[tuple[bytes, bytes]]]] = {}
        """The contents of the snapshots, by the name that a snapshot message carries."""
        self._pre_vote = pre_vote
        self._check_quorum = check_quorum
        self._inflight_max = inflight_max
        self._value = 0
        self._history: dict[int, bytes] = {}
        """The key that was put at each revision, as seen on the first member that applied the revision."""
        self._reports: list[tuple[int, MemberId, MemberId, bool, bool]] = []
        ids = tuple(MemberId(i) for i in range(1, member_count + 1))
        conf_state = ConfState(ids[: member_count if voter_count is None else voter_count])
        self.members: dict[MemberId, Member] = {}
        for member_id in ids:
            disk = Disk(conf_state if member_id in conf_state.voters else ConfState(), self.rng, self.checkers)
            self.members[member_id] = Member(self, member_id, disk)
            self.start(member_id)

    # --- starts and crashes ---

    def start(self, member_id: MemberId) -> None:
        settings = partial(
            RaftConfig,
            member_id,
            election_ticks=10,
            heartbeat_ticks=2,
            max_message_bytes=200,
            inflight_max=self._inflight_max,
            pre_vote=self._pre_vote,
            check_quorum=self._check_quorum,
        )
        self.members[member_id].start(settings, Random(self.rng.random()))

    def crash(self, member_id: MemberId) -> None:
        """Crashes a member. Only its disk survives, with some of the writes that were in flight."""
        self.members[member_id].crash()
        self.checkers.member_crashed(member_id)

    def node(self, member_id: int) -> RawNode:
        return self.members[MemberId(member_id)].running().raft

    def running(self) -> list[MemberId]:
        return [member_id for member_id, member in self.members.items() if member.driver is not None]

    # --- time ---

    def step(self, count: int = 1) -> None:
        """Advances the time by `count` steps.

        Each step ticks the members, delivers messages, completes disk writes, and checks the invariants.
        """
        for _ in range(count):
            self.now += 1
            for member in self.members.values():
                member.disk.now, member.disk.delay_max = self.now, self.disk_delay_max
            order = self.running()
            self.rng.shuffle(order)
            for member_id in order:
                if self.rng.random() < self.tick_probability:
                    self.members[member_id].running().tick()
            for message in self.network.take(self.now):
                target = self.members.get(message.target)
                if target is not None and target.driver is not None:
                    target.receive(message)
                    if self.rng.random() < 0.5:
                        target.run_pending()
            self._report()
            for member_id in order:
                self.members[member_id].run_pending()
            self.check()

    def run_until_leader(self, steps_max: int = 400) -> RawNode:
        """Runs until the leader of the latest term has committed an entry of its own term, and returns that leader."""
        for _ in range(steps_max):
            leader = self.leader()
            if leader is not None and leader.status().commit >= 1 and self._has_committed_own_term(leader):
                return leader
            self.step()
        raise AssertionError(f"seed {self.seed}: no leader after {steps_max} steps")

    def leader(self) -> RawNode | None:
        """Returns the leader of the latest term, or None."""
        leaders = [self.node(member_id) for member_id in self.running() if self.node(member_id).is_leader]
        return max(leaders, key=lambda node: node.term) if leaders else None

    def check(self) -> None:
        """Checks every member's invariants, and the safety properties of each leader."""
        for member_id in self.running():
            node, disk = self.node(member_id), self.members[member_id].disk
            node.check_invariants()
            disk.log.check_invariants()
            assert self.members[member_id].running().state.applied_index <= disk.last_index()
            if node.is_leader:
                self.checkers.leader_seen(member_id, node.term, node._machine.log)

    def revision_seen(self, member_id: MemberId, revision: int, keys: list[bytes]) -> None:
        """Checks that a member has applied the same key at this revision as the other members."""
        known = self._history.setdefault(revision, keys[0])
        self.checkers.state_machine_safety.check(
            keys == [known], f"revision {revision} is {known!r} and, at {member_id}, {keys}"
        )

    def values_up_to(self, revision: int) -> list[bytes]:
        """Returns the values that were put up to the revision, in order."""
        return [value for at, value in sorted(self._history.items()) if at <= revision]

    # --- clients ---

    def propose(self, member_id: int, value: bytes | None = None) -> Answer:
        """Submits a put of a unique value to the given member."""
        if value is None:
            self._value += 1
            value = b"v%d" % self._value
        answer = Answer(self, value)
        self.members[MemberId(member_id)].running().submit(Put(value, b""), answer)
        return answer

    def propose_conf_change(self, member_id: int, change: ConfChangeV2) -> bool:
        """Proposes a membership change. Returns False if the member drops the proposal."""
        try:
            self.members[MemberId(member_id)].running().propose_conf_change(change, Answer(self))
        except ProposalDropped:
            return False
        return True

    def read(self, member_id: int) -> Answer:
        """Asks a member for a linearizable read."""
        answer = Answer(self, floor=max(self._history, default=0))
        self.members[MemberId(member_id)].running().read_index(answer)
        return answer

    def settle(self, steps_max: int = 1500) -> None:
        """Heals all faults, and runs until all members of the configuration have applied the same log."""
        self.network.heal()
        self.disk_delay_max = 0
        self.tick_probability = 1.0
        for member_id in self.members:
            if member_id not in self.running():
                self.start(member_id)
        asked: dict[Term, Answer] = {}
        for _ in range(steps_max):
            self.step()
            leader = self.leader()
            if leader is None:
                continue
            config = leader._machine.tracker.config
            if config.is_joint() and not config.auto_leave:
                self.propose_conf_change(leader.member_id, ConfChangeV2())
            # Each new leader gets one proposal, because an earlier leader may no longer be a member.
            if leader.term not in asked:
                asked[leader.term] = self.propose(leader.member_id)
            if any(answer.is_applied for answer in asked.values()) and self._is_settled(leader):
                return
        raise AssertionError(f"seed {self.seed}: not settled after {steps_max} steps: {self._describe()}")

    # --- between members ---

    def keep_copy(self, tables: list[list[tuple[bytes, bytes]]]) -> bytes:
        """Stores a copy of a member's state for a snapshot message, and returns the copy's name."""
        name = b"copy%d" % len(self.copies)
        self.copies[name] = tables
        return name

    def send(self, message: Message) -> None:
        is_sent = self.network.send(self.now, message)
        if message.kind == MSG_SNAPSHOT:
            self._reports.append((self.now + 5, message.sender, message.target, True, is_sent))
        elif not is_sent and self.rng.random() < 0.1:
            self._reports.append((self.now + 1, message.sender, message.target, False, False))

    def _report(self) -> None:
        """Reports finished snapshot transfers and unreachable peers to the senders."""
        due = [report for report in self._reports if report[0] <= self.now]
        self._reports = [report for report in self._reports if report[0] > self.now]
        for _, sender, target, is_snapshot, is_sent in due:
            driver = self.members[sender].driver
            if driver is not None and is_snapshot:
                driver.snapshot_sent(target, is_sent and self.members[target].driver is not None)
            elif driver is not None:
                driver.peer_unreachable(target)

    # --- queries ---

    def _has_committed_own_term(self, node: RawNode) -> bool:
        log = node._machine.log
        return log.term_or_zero(log.committed) == node.term

    def _is_settled(self, leader: RawNode) -> bool:
        config = leader._machine.tracker.config
        members = [self.members[member_id] for member_id in config.members()]
        if config.is_joint() or any(member.running().state.applied_index != leader.commit_index for member in members):
            return False
        values = self.members[leader.member_id].values()
        assert all(member.values() == values for member in members), "members with the same log have different states"
        return True

    def _describe(self) -> str:
        lines = []
        for member_id, member in self.members.items():
            if member.driver is None:
                lines.append(f"{member_id}: down")
            else:
                status = member.driver.raft.status()
                lines.append(
                    f"{member_id}: {status.role} term={status.term} leader={status.leader_id} commit={status.commit} "
                    f"applied={status.applied} last={status.last_index} {status.conf_state}"
                )
        return "; ".join(lines)
