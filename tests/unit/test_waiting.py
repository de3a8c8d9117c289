"""The wait helpers return once the condition holds, and otherwise say what was awaited."""

import asyncio

import pytest

from tests.waiting import until, wait_until


@pytest.fixture(params=["blocking", "async"])
def wait(request):
    return wait_until if request.param == "blocking" else lambda *arguments: asyncio.run(until(*arguments))


def test_the_condition_is_polled_until_it_holds(wait):
    results = [True, False, False]
    wait(results.pop)
    assert results == []


@pytest.mark.parametrize(
    ("what", "expected"), [("a leader", "a leader"), (lambda: "term 7", "term 7"), (None, "lambda: bool.leaders.")]
)
def test_a_timeout_says_what_was_awaited(wait, what, expected):
    leaders = []
    with pytest.raises(AssertionError, match=f"not within 0.01 s: .*{expected}"):
        wait(lambda: bool(leaders), 0.01, what)
