"""Tests when a batch of commands is delayed by one event-loop iteration, so that more commands can join the batch."""

from etcdcore.member.driver.batch_delay import ITERATIONS_MAX, BatchDelay


def test_after_a_large_batch_the_next_is_delayed_while_each_iteration_adds_items() -> None:
    delay = BatchDelay()
    assert not delay.should_wait(20), "the first batch has no expected size"
    delay.sent(20)
    assert [delay.should_wait(count) for count in (3, 11, 20)] == [True, True, False]
    delay.sent(20)
    assert [delay.should_wait(count) for count in (3, 3)] == [True, False]


def test_a_single_item_is_never_delayed() -> None:
    delay = BatchDelay()
    for _ in range(3):
        assert not delay.should_wait(1)
        delay.sent(1)


def test_the_delay_is_bounded_in_iterations() -> None:
    delay = BatchDelay()
    delay.sent(1000)
    iterations = 0
    while delay.should_wait(iterations + 1):
        iterations += 1
    assert iterations == ITERATIONS_MAX
