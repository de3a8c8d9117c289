"""Tests how much of the event loop's time a compaction takes, on an idle and on a busy loop."""

import pytest

from etcdcore.member.state.compaction_pace import FULL_SHARE_AFTER_S, SHARE_MIN, STEP_S, CompactionPace

PAUSE_S_MIN = 0.0005


def pause_after(pace: CompactionPace, now_s: float, used_by_others: float, step_s: float = STEP_S) -> float:
    """Simulates a pause of 10 ms and one compaction step, and returns the length of the next pause.

    `used_by_others` is the fraction of the first pause that other tasks spend on the CPU.
    """
    pace.step_ends(now_s - 0.01, 100.0)
    pace.step_begins(now_s, 100.0 + 0.01 * used_by_others)
    return pace.step_ends(now_s + step_s, 100.0 + 0.01 * used_by_others + step_s)


def test_on_an_idle_loop_a_compaction_takes_only_the_minimum_pause() -> None:
    pace = CompactionPace(PAUSE_S_MIN)
    pace.begin(50.0)
    assert pause_after(pace, 50.0, 0.1) == PAUSE_S_MIN


def test_on_a_busy_loop_a_compaction_starts_with_a_tenth_and_its_share_grows() -> None:
    pace = CompactionPace(PAUSE_S_MIN)
    pace.begin(50.0)
    assert pause_after(pace, 50.0, 0.9) == pytest.approx(STEP_S * (1 / SHARE_MIN - 1), rel=0.01)
    assert pause_after(pace, 50.0, 0.9, 0.004) == pytest.approx(0.004 * (1 / SHARE_MIN - 1), rel=0.01)
    half = 50.0 + FULL_SHARE_AFTER_S / 2
    assert pause_after(pace, half, 0.9) == pytest.approx(STEP_S * (1 / 0.55 - 1), rel=0.01)
    for much_later in (50.0 + FULL_SHARE_AFTER_S, 5000.0):
        assert pause_after(pace, much_later, 0.9) == PAUSE_S_MIN


def test_a_later_compaction_starts_with_the_minimum_share_again() -> None:
    pace = CompactionPace(PAUSE_S_MIN)
    pace.begin(50.0)
    pause_after(pace, 5000.0, 0.9)
    pace.begin(5000.0)
    assert pause_after(pace, 5000.0, 0.9) == pytest.approx(STEP_S * (1 / SHARE_MIN - 1), rel=0.01)


def test_the_loop_counts_as_busy_until_it_is_measured() -> None:
    pace = CompactionPace(PAUSE_S_MIN)
    pace.begin(50.0)
    pace.step_begins(50.0, 7.0)
    assert pace.step_ends(50.0 + STEP_S, 7.0) == pytest.approx(STEP_S * (1 / SHARE_MIN - 1), rel=0.01)


def test_a_step_ends_when_its_time_is_used_up() -> None:
    pace = CompactionPace(PAUSE_S_MIN)
    pace.begin(50.0)
    pace.step_begins(50.0, 7.0)
    assert not pace.is_step_over(50.0 + STEP_S * 0.9)
    assert pace.is_step_over(50.0 + STEP_S * 1.1)


def test_a_compaction_that_a_caller_awaits_is_not_throttled() -> None:
    pace = CompactionPace(PAUSE_S_MIN)
    pace.begin(50.0)
    pace.step_ends(50.0, 100.0)
    pace.step_begins(50.01, 100.009, True)
    assert not pace.is_step_over(50.11)
    assert pace.step_ends(50.11, 100.109) == PAUSE_S_MIN


def test_a_long_minimum_pause_lengthens_the_steps_until_they_have_no_time_limit() -> None:
    """With steps of 1 ms and pauses of 10 ms, the compaction's backlog could grow without bound."""
    pace = CompactionPace(0.01)
    pace.begin(50.0)
    pause_after(pace, 50.0 + FULL_SHARE_AFTER_S / 2, 0.9)
    step_s = 0.01 * 0.55 / 0.45
    assert not pace.is_step_over(50.0 + FULL_SHARE_AFTER_S / 2 + step_s * 0.95)
    assert pace.is_step_over(50.0 + FULL_SHARE_AFTER_S / 2 + step_s * 1.05)
    for now_s, used_by_others in ((51.0, 0.1), (50.0 + FULL_SHARE_AFTER_S, 0.9)):
        pause_after(pace, now_s, used_by_others)
        assert not pace.is_step_over(now_s + 1.0)
