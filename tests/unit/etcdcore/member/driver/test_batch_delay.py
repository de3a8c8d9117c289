"""How long things wait for others like them."""

from etcdcore.member.driver.batch_delay import ITERATIONS_MAX, BatchDelay


def test_after_many_were_sent_the_first_of_them_wait_as_long_as_each_turn_brings_more() -> None:
    gathering = BatchDelay()
    assert not gathering.should_wait(20), "nothing is known of how many there are"
    gathering.sent(20)
    assert [gathering.should_wait(count) for count in (3, 11, 20)] == [True, True, False]
    gathering.sent(20)
    assert [gathering.should_wait(count) for count in (3, 3)] == [True, False]


def test_one_alone_never_waits() -> None:
    gathering = BatchDelay()
    for _ in range(3):
        assert not gathering.should_wait(1)
        gathering.sent(1)


def test_nothing_waits_for_longer_than_some_turns() -> None:
    gathering = BatchDelay()
    gathering.sent(1000)
    turns = 0
    while gathering.should_wait(turns + 1):
        turns += 1
    assert turns == ITERATIONS_MAX
