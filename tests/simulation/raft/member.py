"""One member of the Raft simulator: the product's Raft code with a simulated disk, network and clock."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, Final

from etcdcore.apply.commands import Range
from etcdcore.apply.reads import read_range
from etcdcore.config.settings import MemberConfig
from etcdcore.errors import CoreError
from etcdcore.member.driver.driver import Driver
from etcdcore.member.lifecycle import Lifecycle, LifecycleState
from etcdcore.member.ports import Clock, Host, PeersPort
from etcdcore.member.proposals import Proposal, RevisionListener
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.mvcc.engine import TABLE_NAMES
from etcdcore.raft.messages import MSG_SNAPSHOT, Message, Snapshot, SnapshotMeta
from etcdcore.raft.raw_node import RawNode
from etcdcore.raft.replicator import RaftConfig
from etcdcore.types import KeyEvent, LogIndex, MemberId
from tests.simulation.raft.disk import Disk

if TYPE_CHECKING:
    from tests.simulation.raft.cluster import Cluster

CONFIG: Final = MemberConfig(Path("/nowhere/simulated"), tick_ms=500)
COMPACT_EVERY: Final = 25
"""The number of entries that a member applies between two compactions of its log."""
KEEP: Final = 6
"""The number of applied entries that a log compaction keeps. It is small, so that slow members need snapshots."""
ITERATIONS_MAX: Final = 200


class Observer(RevisionListener):
    """Passes each revision that one member applies to the `Cluster`, which compares the members."""

    def __init__(self, cluster: Cluster, member_id: MemberId) -> None:
        self._cluster: Final = cluster
        self._member_id: Final = member_id

    def revision_applied(self, revision: int, events: list[KeyEvent], proposal: Proposal | None, note: bytes) -> None:
        self._cluster.revision_seen(self._member_id, revision, [event.kv.key for event in events])

    def batch_applied(self) -> None:
        return

    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        return []

    def write_state_changed(self, error: CoreError | None) -> None:
        return

    def member_failed(self, error: BaseException) -> None:
        raise error


class Member(PeersPort, Host, Clock):
    """A simulated Raft member. Its disk always exists, and its `Driver` exists between `start` and `crash`.

    The class also serves as the driver's network, host and clock.
    """

    def __init__(self, cluster: Cluster, member_id: MemberId, disk: Disk) -> None:
        self._cluster: Final = cluster
        self.member_id: Final = member_id
        self.disk: Final = disk
        self.driver: Driver | None = None
        self.snapshots_installed = 0
        self._is_flush_due = False
        self._is_apply_due = False
        self._installing: Snapshot | None = None
        self._seen_index = LogIndex(0)
        self._checkpoint_index = LogIndex(0)

    def start(self, settings: partial[RaftConfig], rng: Random) -> None:
        """Starts the member from its disk. `settings` lacks the applied index, which is read from the disk."""
        assert self.driver is None
        log = self.disk.load()
        state = AppliedState(self.disk.engine, log)
        if state.conf_state is not None:
            log.set_conf_state(state.conf_state)
        life = Lifecycle()
        life.move(LifecycleState.SERVING)
        raft = RawNode(settings(applied=state.applied_index), log, rng)
        self._is_flush_due = self._is_apply_due = False
        self._installing = None
        self._seen_index = self._checkpoint_index = state.applied_index
        self.driver = Driver(
            config=CONFIG,
            raft=raft,
            log=log,
            state=state,
            lifecycle=life,
            disk=self.disk,
            peers=self,
            clock=self,
            host=self,
            nonce=rng.getrandbits(64),
        )
        self.driver.listeners.append(Observer(self._cluster, self.member_id))
        self.driver.start()

    def crash(self) -> None:
        """Discards the member's in-memory state. Only the disk survives, with some of the writes in flight."""
        self.driver = None
        self.disk.crash()

    def running(self) -> Driver:
        """Returns the member's `Driver`. The member must be running."""
        assert self.driver is not None
        return self.driver

    def receive(self, message: Message) -> None:
        driver = self.running()
        # Like the product's inbox, accept no snapshot while another one is being installed.
        if message.snapshot is None or not driver.raft.is_installing:
            driver.step(message)

    def run_pending(self) -> None:
        """Runs all work that the member has scheduled, and notifies the member of the disk writes that are durable by
        now.
        """
        driver = self.running()
        driver.process_ready()
        for _ in range(ITERATIONS_MAX):
            token = self.disk.complete_due()
            if token:
                driver.durable(token)
            elif self._installing is not None:
                self._install(driver, self._installing)
            elif self._is_flush_due:
                self._is_flush_due = False
                driver.run_flush()
            elif self._is_apply_due:
                self._is_apply_due = False
                driver.run_apply()
            else:
                break
            self._check_applied(driver)
        self._maybe_checkpoint(driver)

    def _check_applied(self, driver: Driver) -> None:
        """Checks the entries that were applied since the last call."""
        log, applied = self.disk.log, driver.state.applied_index
        for index in range(self._seen_index + 1, applied + 1):
            entry = log.entries(LogIndex(index), LogIndex(index + 1), 1)[0]
            self._cluster.checkers.entry_applied(self.member_id, driver.raft.term, entry)
        self._seen_index = applied

    def _maybe_checkpoint(self, driver: Driver) -> None:
        state, log = driver.state, self.disk.log
        if state.applied_index - self._checkpoint_index < COMPACT_EVERY or driver.raft.is_installing:
            return
        assert state.commit()
        self.disk.engine.sync()
        index, conf_state = state.applied_index, driver.membership.conf_state
        driver.log_writes.truncate(SnapshotMeta(index, log.term(index), conf_state))
        log.create_snapshot(index, conf_state)
        log.compact(LogIndex(index - KEEP))
        self._checkpoint_index = index

    # --- snapshots ---

    def with_state_copy(self, message: Message) -> Message:
        """Copies the member's current state, and returns the snapshot message with the name of that copy."""
        driver = self.running()
        state = driver.state
        assert state.commit()
        index = state.applied_index
        view = state.engine.open_view()
        name = self._cluster.keep_copy([view.page(table, b"", 0, 0) for table in range(len(TABLE_NAMES))])
        meta = SnapshotMeta(index, self.disk.log.term(index), driver.membership.conf_state)
        return Message(MSG_SNAPSHOT, message.target, message.sender, message.term, snapshot=Snapshot(meta, name))

    def _install(self, driver: Driver, snapshot: Snapshot) -> None:
        self._installing = None
        state = driver.state
        successor = self.disk.engine.successor
        assert successor is not None
        state.replace(state.load(successor), snapshot.meta.conf_state)
        self.disk.engine = successor
        self._seen_index = self._checkpoint_index = snapshot.meta.index
        self._cluster.checkers.snapshot_installed(
            self.member_id, self.values(), self._cluster.values_up_to(state.store.current_revision)
        )
        driver.snapshot_installed()
        self.snapshots_installed += 1

    def values(self) -> list[bytes]:
        """Returns all values that were put on this member, in order."""
        found = read_range(self.running().state.store, Range(b"\0", b"\0"))
        assert not isinstance(found, CoreError)
        for pair in found.kvs:
            assert pair.version == 1, f"{pair.key!r} was put {pair.version} times"
        return [pair.key for pair in sorted(found.kvs, key=lambda pair: pair.create_revision)]

    # --- ports ---

    def send(self, messages: Sequence[Message]) -> None:
        for message in messages:
            self._cluster.send(message if message.snapshot is None else self.with_state_copy(message))

    def send_data(self, member_id: MemberId, data: bytes) -> bool:
        return False

    def now_s(self) -> float:
        return self._cluster.now * CONFIG.tick_ms / 1000

    def want_flush(self) -> None:
        self._is_flush_due = True

    def want_apply(self) -> None:
        self._is_apply_due = True

    def progressed(self) -> None:
        return

    def refusal_changed(self) -> None:
        return

    def apply_was_slow(self, index: LogIndex, took_s: float) -> None:
        return

    def committed(self) -> None:
        return

    def has_snapshot(self, snapshot: Snapshot) -> bool:
        incoming = self.disk.engine.open_incoming()
        for table, pairs in enumerate(self._cluster.copies[snapshot.data]):
            incoming.append(table, pairs)
        incoming.finish()
        return True

    def install_snapshot(self, snapshot: Snapshot) -> None:
        self._installing = snapshot

    def membership_changed(self, change: bytes, error: CoreError | None) -> None:
        return
