"""Tests the leader's record of one follower's replication progress."""

from etcdcore.raft.progress import PROBE, REPLICATE, SNAPSHOT, Progress
from etcdcore.types import LogIndex


def progress(match: int, next_index: int, window: int = 3) -> Progress:
    return Progress(LogIndex(match), LogIndex(next_index), window, False)


def test_a_probe_sends_one_append_at_a_time() -> None:
    follower = progress(0, 5)
    follower.sent(2, 100)
    assert follower.is_paused()
    assert follower.next == 5
    assert follower.maybe_update(LogIndex(6))
    assert not follower.is_paused()
    follower.check_invariants()


def test_appends_are_pipelined_until_the_window_is_full() -> None:
    follower = progress(4, 5, window=2)
    follower.become_replicate()
    follower.sent(3, 100)
    assert (follower.next, follower.is_paused()) == (8, False)
    follower.sent(1, 100)
    assert (follower.next, follower.is_paused(), follower.is_window_full()) == (9, True, True)
    follower.maybe_update(LogIndex(7))
    follower.free_up_to(LogIndex(7))
    assert (follower.inflight_count(), follower.is_paused()) == (1, False)
    follower.check_invariants()


def test_a_late_answer_never_moves_match_back() -> None:
    follower = progress(4, 5)
    assert not follower.maybe_update(LogIndex(3))
    assert follower.match == 4


def test_a_rejection_moves_a_probe_to_the_hint() -> None:
    follower = progress(0, 10)
    assert follower.maybe_back_up(LogIndex(9), LogIndex(4))
    assert follower.next == 5
    assert not follower.maybe_back_up(LogIndex(9), LogIndex(2))
    assert follower.next == 5


def test_a_rejection_at_or_below_match_is_ignored_as_stale() -> None:
    follower = progress(5, 6)
    follower.become_replicate()
    follower.sent(4, 100)
    assert not follower.maybe_back_up(LogIndex(5), LogIndex(1))
    assert follower.maybe_back_up(LogIndex(6), LogIndex(1))
    assert follower.next == 6


def test_next_never_falls_to_match() -> None:
    follower = progress(3, 5)
    assert follower.maybe_back_up(LogIndex(4), LogIndex(0))
    assert follower.next == 4
    follower.check_invariants()


def test_nothing_is_sent_during_a_snapshot_and_probing_resumes_after_its_index() -> None:
    follower = progress(0, 3)
    follower.become_snapshot(LogIndex(20))
    assert (follower.state, follower.is_paused()) == (SNAPSHOT, True)
    follower.become_probe()
    assert (follower.state, follower.next, follower.pending_snapshot) == (PROBE, 21, 0)


def test_leaving_replication_forgets_what_is_in_flight() -> None:
    follower = progress(0, 1)
    follower.become_replicate()
    follower.sent(2, 100)
    follower.become_probe()
    assert (follower.state, follower.next, follower.inflight_count()) == (PROBE, 1, 0)
    follower.become_replicate()
    assert follower.state == REPLICATE
