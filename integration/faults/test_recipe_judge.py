"""Tests that the lock and queue checkers detect planted errors, and tolerate lost replies. No server runs."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from unittest.mock import Mock

import pytest
from kazoo.exceptions import ConnectionLoss, NoNodeError

from integration.faults.recipe_judge import QueueHistory, check_holder_order
from integration.faults.recipe_load import Consumer
from tests.simulation.harness.zookeeper.history import Broken


def filled() -> tuple[QueueHistory, dict[str, bytes]]:
    """Returns a queue's history, and its items by name.

    The put of "?" got no reply. The items "a" to "c" were put after it. The item "x" was never put.
    """
    history, put = QueueHistory(), Mock(side_effect=[ConnectionLoss, None, None, None])
    items = {"x": b"invented"}
    for name in "?abc":
        with suppress(ConnectionLoss):
            history.put(put)
        items[name] = put.call_args.args[0]
    return history, items


def judge(taken: str, left: str) -> None:
    history, items = filled()
    for name in taken:
        history.take(partial(items.get, name))
    history.check(items[name] for name in left)


@pytest.mark.parametrize(("taken", "left"), [("abc", ""), ("?a", "bc"), ("ab?c", ""), ("", "abc?")])
def test_a_put_without_an_answer_may_take_effect_late_or_never(taken: str, left: str) -> None:
    judge(taken, left)


@pytest.mark.parametrize(
    ("taken", "left", "found"),
    [
        ("bac", "", "put first"),
        ("ac", "b", "put first"),
        ("a", "cb", "put first"),
        ("a", "c", "lost"),
        ("aab", "c", "more often"),
        ("ab", "bc", "more often"),
        ("abcx", "", "more often"),
    ],
)
def test_an_error_of_the_queue_is_found(taken: str, left: str, found: str) -> None:
    with pytest.raises(Broken, match=found):
        judge(taken, left)


def test_takes_that_overlap_may_end_in_any_order() -> None:
    history, items = filled()
    history.take(lambda: items["a"] if history.take(lambda: items["b"]) else None)
    history.check([items["c"]])


def test_only_a_delete_without_an_answer_excuses_a_missing_item() -> None:
    history, items = filled()
    client = Mock(get=Mock(return_value=(items["a"], None)), delete=Mock(side_effect=[NoNodeError, ConnectionLoss]))
    consumer = Consumer(client, history)
    consumer.get("/queue/first")
    with pytest.raises(NoNodeError):
        consumer.delete("/queue/first")
    with pytest.raises(Broken, match="lost"):
        history.check([items["b"], items["c"]])
    with pytest.raises(ConnectionLoss):
        consumer.delete("/queue/first")
    history.check([items["b"], items["c"]])


def test_a_waiter_may_give_up_but_is_never_overtaken() -> None:
    holders = ["b__lock__0000000001", "a__lock__0000000004"]
    check_holder_order("lock", holders)
    with pytest.raises(Broken, match="held the lock before"):
        check_holder_order("lock", [*holders, "c__lock__0000000003"])
