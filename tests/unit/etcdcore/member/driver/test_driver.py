"""Tests the `Driver`, which connects Raft to the log, the network and the store, using fakes and no event loop.

The tests check which calls the driver makes, in which order, and when it answers a proposal.
"""

from collections.abc import Sequence
from pathlib import Path
from random import Random
from typing import Final

from etcdcore import (
    CoreError,
    KeyEvent,
    MemberConfig,
    Outcome,
    Proposal,
    Put,
    PutResult,
    RevisionListener,
    ServerStopped,
)
from etcdcore.errors import NotLeader
from etcdcore.member.driver.driver import Driver
from etcdcore.member.lifecycle import Lifecycle, LifecycleState
from etcdcore.member.ports import Clock, LogPort, PeersPort
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.raft.messages import ConfState, Entry, HardState, Message, SnapshotMeta
from etcdcore.raft.raw_node import RawNode
from etcdcore.raft.replicator import RaftConfig
from etcdcore.raft.storage import MemoryStorage
from etcdcore.storage.memory_engine import MemoryEngine
from etcdcore.types import LogIndex, MemberId, Term
from tests.unit.etcdcore.member.fakes import IdleHost


class Trace:
    """The calls that the fakes received, in order."""

    def __init__(self) -> None:
        self.lines: Final[list[str]] = []


class RecordingLog(LogPort):
    """A fake Raft log that records its calls. A write becomes durable only when the test calls `Driver.durable`."""

    def __init__(self, trace: Trace) -> None:
        self._trace: Final = trace
        self.token = 0

    def append(self, entries: Sequence[Entry], hard_state: HardState | None, must_sync: bool, token: int) -> None:
        self.token = token
        if entries:
            self._trace.lines.append(f"log {[entry.index for entry in entries]}")

    def append_snapshot(self, meta: SnapshotMeta, is_installed: bool, token: int) -> None:
        self.token = token
        self._trace.lines.append(f"marker {meta.index}")

    def release_before(self, index: LogIndex) -> None:
        self._trace.lines.append(f"release {index}")


class RecordingPeers(PeersPort):
    """Records the messages that the driver sends."""

    def __init__(self, trace: Trace) -> None:
        self._trace: Final = trace
        self.sent: Final[list[Message]] = []

    def send(self, messages: Sequence[Message]) -> None:
        self._trace.lines.append(f"send {len(messages)}")
        self.sent.extend(messages)

    def send_data(self, member_id: MemberId, data: bytes) -> bool:
        return False


class ManualClock(Clock):
    """A clock that the test advances."""

    def __init__(self) -> None:
        self.time_s = 100.0

    def now_s(self) -> float:
        return self.time_s


class RecordingProposal(Proposal):
    """A proposal that records its outcome. A second outcome fails the test."""

    def __init__(self, trace: Trace, name: str) -> None:
        self._trace: Final = trace
        self._name: Final = name
        self.result: Outcome | int | None = None
        self.is_decided: bool | None = None

    def applied(self, result: Outcome | int) -> None:
        assert self.result is None, "answered twice"
        self.result = result
        self._trace.lines.append(f"answer {self._name}")

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        assert self.result is None, "answered twice"
        self.result, self.is_decided = error, is_decided


class RecordingListener(RevisionListener):
    """Adds revisions, leadership changes and failures to the trace."""

    def __init__(self, trace: Trace) -> None:
        self._trace: Final = trace

    def revision_applied(self, revision: int, events: list[KeyEvent], proposal: Proposal | None, note: bytes) -> None:
        self._trace.lines.append(f"revision {revision}")

    def leadership_changed(self, leader_id: MemberId, term: Term, is_writer: bool) -> None:
        self._trace.lines.append(f"leader {leader_id} term {term} writer {is_writer}")

    def batch_applied(self) -> None:
        return

    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        return []

    def write_state_changed(self, error: CoreError | None) -> None:
        return

    def member_failed(self, error: BaseException) -> None:
        self._trace.lines.append("failed")


class Harness:
    """A `Driver` with a fake log, network and clock. The driver is member 1 of a cluster of `voters` members."""

    def __init__(self, voters: int = 1) -> None:
        self.trace: Final = Trace()
        storage = MemoryStorage(ConfState(voters=tuple(MemberId(number + 1) for number in range(voters))))
        self.log: Final = RecordingLog(self.trace)
        self.peers: Final = RecordingPeers(self.trace)
        self.clock: Final = ManualClock()
        self.lifecycle: Final = Lifecycle()
        self.lifecycle.move(LifecycleState.SERVING)
        self.driver: Final = Driver(
            config=MemberConfig(Path("nowhere")),
            raft=RawNode(RaftConfig(MemberId(1)), storage, Random(1)),
            log=storage,
            state=AppliedState(MemoryEngine(), storage),
            lifecycle=self.lifecycle,
            disk=self.log,
            peers=self.peers,
            clock=self.clock,
            host=IdleHost(),
            nonce=1,
        )
        self.driver.listeners.append(RecordingListener(self.trace))

    def lead(self) -> None:
        """Elects the single voter and clears the trace."""
        self.elect()
        self.trace.lines.clear()

    def elect(self) -> None:
        self.driver.start()
        while not self.driver.write_state.is_writer:
            self.driver.durable(self.log.token)

    def submit(self, name: str) -> RecordingProposal:
        waiting = RecordingProposal(self.trace, name)
        self.driver.submit(Put(name.encode(), b"v"), waiting)
        return waiting


def test_a_put_is_logged_then_synced_then_applied_then_answered() -> None:
    harness = Harness()
    harness.lead()
    put = harness.submit("a")
    assert harness.trace.lines == [] and harness.driver.state.store.current_revision == 1
    harness.driver.run_flush()
    assert harness.trace.lines == ["log [2]"]
    assert put.result is None and harness.driver.state.store.current_revision == 1, "not applied before the sync"
    harness.driver.durable(harness.log.token)
    assert harness.trace.lines == ["log [2]", "revision 2", "answer a"]
    assert isinstance(put.result, PutResult)


def test_a_leader_is_the_writer_once_it_has_applied_an_entry_of_its_term() -> None:
    harness = Harness()
    harness.elect()
    assert harness.trace.lines == ["leader 1 term 1 writer False", "log [1]", "leader 1 term 1 writer True"]


def test_commands_that_arrive_during_a_sync_share_the_next_entry() -> None:
    harness = Harness()
    harness.lead()
    harness.submit("a")
    harness.driver.run_flush()
    token = harness.log.token
    others = [harness.submit(name) for name in "bc"]
    harness.driver.run_flush()
    assert harness.trace.lines == ["log [2]"]
    harness.driver.durable(token)
    harness.driver.run_flush()
    assert [line for line in harness.trace.lines if line.startswith("log [3")] == ["log [3]"]
    assert all(other.result is None for other in others)
    harness.driver.durable(harness.log.token)
    assert all(isinstance(other.result, PutResult) for other in others)


def test_a_barrier_is_not_delayed_by_commands_that_wait_for_the_log() -> None:
    harness = Harness()
    harness.lead()
    harness.submit("a")
    harness.driver.run_flush()
    command, barrier = harness.submit("b"), RecordingProposal(harness.trace, "barrier")
    harness.driver.read_index(barrier)
    harness.driver.run_flush()
    assert harness.trace.lines == ["log [2]", "answer barrier"]
    assert command.result is None


def test_pre_votes_are_sent_without_a_log_write_and_commands_wait_for_a_leader() -> None:
    harness = Harness(voters=3)
    harness.driver.start()
    while not harness.trace.lines:
        harness.driver.tick()
        harness.driver.process_ready()
    # A pre-vote changes no durable state, so it is sent at once. A real vote request would wait for the term's sync.
    assert harness.trace.lines == ["send 1"] or harness.trace.lines == ["send 2"]
    assert not harness.driver.raft.is_leader
    waiting = harness.submit("a")
    harness.driver.run_flush()
    assert waiting.result is None, "it waits for a leader"


def test_a_leader_only_command_that_is_not_logged_yet_is_dropped_when_the_term_ends() -> None:
    harness = Harness()
    harness.lead()
    own, common = RecordingProposal(harness.trace, "own"), harness.submit("common")
    harness.driver.submit(Put(b"own", b""), own, leader_only=True)
    harness.driver.submissions.term_applied(Term(2))
    assert (own.result, own.is_decided) == (NotLeader(), True)
    assert common.result is None, "it goes to the next leader"


def test_a_failure_drops_logged_commands_as_undecided_and_queued_ones_as_decided() -> None:
    harness = Harness()
    harness.lead()
    logged = harness.submit("a")
    harness.driver.run_flush()
    waiting = harness.submit("b")
    harness.lifecycle.move(LifecycleState.FAILED)
    harness.driver.fail(RuntimeError("injected"))
    assert (logged.result, logged.is_decided) == (ServerStopped(), False)
    assert (waiting.result, waiting.is_decided) == (ServerStopped(), True)
    assert harness.trace.lines[-1] == "failed"


def test_proposals_become_overdue_by_the_injected_clock() -> None:
    harness = Harness()
    harness.lead()
    logged = harness.submit("a")
    harness.driver.run_flush()
    harness.clock.time_s += 5
    waiting = harness.submit("b")
    assert harness.driver.submissions.overdue(4) == [logged]
    harness.clock.time_s += 5
    assert harness.driver.submissions.overdue(4) == [logged, waiting]


def test_the_lifecycle_allows_only_legal_transitions() -> None:
    lifecycle = Lifecycle()
    assert (lifecycle.accepts_requests, lifecycle.is_running) == (True, True)
    lifecycle.move(LifecycleState.SERVING)
    lifecycle.move(LifecycleState.STOPPING)
    assert (lifecycle.accepts_requests, lifecycle.is_running) == (False, True)
    lifecycle.move(LifecycleState.CLOSED)
    assert (lifecycle.accepts_requests, lifecycle.is_running) == (False, False)
    for state in LifecycleState:
        try:
            lifecycle.move(state)
        except AssertionError:
            continue
        raise AssertionError(f"a closed member became {state}")
