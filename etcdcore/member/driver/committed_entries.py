"""Applies committed Raft entries to the store, and reports each command's result to its submitter.

Invariant: applying never waits for a disk sync, because the log already makes the entries durable.
"""

from collections import deque
from collections.abc import Sequence
from typing import Final, final

from etcdcore.apply.decoding import BatchDecoder
from etcdcore.config.settings import MemberConfig
from etcdcore.member.batches import Batch
from etcdcore.member.driver.grace import Grace
from etcdcore.member.driver.leadership import Leadership
from etcdcore.member.driver.membership import Membership
from etcdcore.member.driver.reads import ReadBarriers
from etcdcore.member.driver.submissions import Submissions
from etcdcore.member.driver.write_state import WriteState
from etcdcore.member.lifecycle import Lifecycle
from etcdcore.member.ports import Clock, Host
from etcdcore.member.proposals import RevisionListener
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.raft.messages import ENTRY_CONF_CHANGE, Entry
from etcdcore.raft.raw_node import RawNode

APPLY_SLICE_S: Final = 0.02
"""After applying entries for this long, the member yields to the event loop. An entry is never split.

This limit is separate from the time budget that other long tasks share (`etcdcore.slicing`). Every write waits for its
entry to be applied, so applying must not queue behind those tasks.
"""


@final
class CommittedEntries:
    """The queue of committed Raft entries, and the loop that applies them to the store."""

    __slots__ = (
        "_clock",
        "_commit_operations",
        "_decoder",
        "_entries",
        "_grace",
        "_host",
        "_is_apply_scheduled",
        "_leadership",
        "_lifecycle",
        "_listeners",
        "_membership",
        "_raft",
        "_reads",
        "_state",
        "_submissions",
        "_write_state",
    )

    def __init__(
        self,
        *,
        config: MemberConfig,
        raft: RawNode,
        state: AppliedState,
        membership: Membership,
        submissions: Submissions,
        reads: ReadBarriers,
        leadership: Leadership,
        write_state: WriteState,
        listeners: list[RevisionListener],
        lifecycle: Lifecycle,
        clock: Clock,
        host: Host,
        grace: Grace,
    ) -> None:
        self._commit_operations: Final = config.commit_operations
        self._raft: Final = raft
        self._state: Final = state
        self._membership: Final = membership
        self._submissions: Final = submissions
        self._reads: Final = reads
        self._leadership: Final = leadership
        self._write_state: Final = write_state
        self._listeners: Final = listeners
        self._lifecycle: Final = lifecycle
        self._clock: Final = clock
        self._host: Final = host
        self._grace: Final = grace
        """The object that postpones elections and lease expiry after a slow log entry has blocked the event loop."""
        self._entries: Final[deque[Entry]] = deque()
        self._decoder: Final = BatchDecoder()
        self._is_apply_scheduled = False

    def apply_soon(self) -> None:
        """Schedules the applying of committed entries for the next event-loop iteration, unless already scheduled."""
        if not self._is_apply_scheduled:
            self._is_apply_scheduled = True
            self._host.want_apply()

    def begin_apply(self) -> None:
        """Records that the call scheduled by `apply_soon` has started, so that another call can be scheduled."""
        self._is_apply_scheduled = False

    def add(self, entries: Sequence[Entry]) -> None:
        """Queues newly committed entries."""
        self._entries.extend(entries)

    def clear(self) -> None:
        """Discards the queued entries without applying them."""
        self._entries.clear()

    def apply(self) -> bool:
        """Applies queued entries for up to APPLY_SLICE_S.

        Returns True if that emptied the queue. The caller then asks Raft for more committed entries.
        """
        entries = self._entries
        state = self._state
        if not entries or state.is_paused:
            return False
        clock = self._clock
        began_s = started_s = clock.now_s()
        deadline_s = started_s + APPLY_SLICE_S
        raft = self._raft
        reads = self._reads
        counts = state.counts
        while entries:
            entry = entries.popleft()
            self._apply_entry(entry)
            now_s = clock.now_s()
            if counts.observe_apply(now_s - started_s):
                self._host.apply_was_slow(entry.index, now_s - started_s)
            started_s = now_s
            if not self._lifecycle.is_running:
                return False
            raft.applied(entry.index)
            if reads.is_waiting:
                reads.answer(state.applied_index, state.store.current_revision)
            if entries and now_s >= deadline_s:
                self.apply_soon()
                break
        for listener in list(self._listeners):  # A listener may unsubscribe during the call.
            listener.batch_applied()
        ended_s = clock.now_s()
        if ended_s - began_s >= self._grace.long_step_s:
            self._grace.begin(began_s, ended_s)
        self._host.progressed()
        return not entries

    def _apply_entry(self, entry: Entry) -> None:
        state = self._state
        submissions = self._submissions
        payload = entry.payload
        if entry.term != submissions.applied_term:
            submissions.term_applied(entry.term)
            self._leadership.update()
        if isinstance(payload, Batch):
            # The batch was proposed here. The log may keep the entry for long, so release the decoded form.
            entry.payload = None
            state.apply_batch(payload, self._listeners)
            submissions.batch_applied(payload)
        elif entry.kind == ENTRY_CONF_CHANGE:
            self._membership.apply(entry)
        elif entry.data:
            own = submissions.find(entry.data)
            if own is None:
                state.apply_batch(Batch(self._decoder.decode(entry.data), [], b""), self._listeners)
            else:
                state.apply_batch(own, self._listeners)
                submissions.batch_applied(own)
        state.applied_index = entry.index
        alarms = state.applier.admin.alarms
        if alarms.is_active or self._write_state.is_alarmed:
            self._write_state.set_alarm(alarms.refusal(is_growing=True))
        if state.uncommitted_count >= self._commit_operations and not state.is_full:
            self.commit_engine()

    def commit_engine(self) -> None:
        """Commits the storage engine's open transaction, and records whether the disk had space for it."""
        self._write_state.set_engine_full(not self._state.commit())
        self._host.committed()
