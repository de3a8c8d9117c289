"""Polls a condition until it holds, in a blocking form and an async form.

A timeout only keeps a broken test from hanging, so the default is generous. The AssertionError says what was awaited:
`what` if it is given, or else the source of the condition. `what` may be a function, which is called at the timeout and
can therefore report the last state.
"""

import asyncio
import inspect
import time
from collections.abc import Callable

TIMEOUT_S = 240.0
"""The default timeout. It is below pytest's limit for a test, so that a failure names the awaited condition."""

Description = str | Callable[[], str] | None


def wait_until(
    condition: Callable[[], object], timeout_s: float = TIMEOUT_S, what: Description = None, poll_s: float = 0.02
) -> None:
    """Blocks until `condition()` is true. Raises AssertionError after `timeout_s`."""
    deadline_s = time.monotonic() + timeout_s
    while not condition():
        if time.monotonic() > deadline_s:
            raise _timeout_error(condition, timeout_s, what)
        time.sleep(poll_s)


async def until(
    condition: Callable[[], object], timeout_s: float = TIMEOUT_S, what: Description = None, poll_s: float = 0.001
) -> None:
    """Like `wait_until`, but the event loop keeps running. Uses the loop's clock, so it also works on virtual time."""
    loop = asyncio.get_running_loop()
    deadline_s = loop.time() + timeout_s
    while not condition():
        if loop.time() > deadline_s:
            raise _timeout_error(condition, timeout_s, what)
        await asyncio.sleep(poll_s)


def _timeout_error(condition: Callable[[], object], timeout_s: float, what: Description) -> AssertionError:
    if what is None:
        try:
            what = " ".join(inspect.getsource(condition).split())
        except (OSError, TypeError):  # Built-in and compiled functions have no source.
            what = repr(condition)
    return AssertionError(f"not within {timeout_s:g} s: {what() if callable(what) else what}")
