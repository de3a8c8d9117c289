"""Injects a deliberate bug into the product and checks that a simulator catches the bug.

Each bug has a pinned seed that is known to catch it, which keeps the test quick.
"""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Final
from unittest.mock import patch

SEARCHED_SEEDS: Final = 100
"""How many other seeds are tried if the pinned seed misses the bug, as it may after any change to the product."""


class StalePatch(Exception):
    """Raised if a deliberately injected bug no longer fits the code that it patches."""


@contextmanager
def plant(owner: object, name: str, replacement: Callable[..., object]) -> Iterator[None]:
    """Replaces a function of a class or module within the block. Raises AttributeError if there is no such function.

    Raises StalePatch if the replacement fails on a renamed attribute or a changed signature. Otherwise the resulting
    crash of the simulated server would pass for a caught bug.
    """
    errors = []

    def guarded(*arguments: object, **keywords: object) -> object:
        try:
            return replacement(*arguments, **keywords)
        except (AttributeError, TypeError) as error:
            errors.append(error)
            raise

    with patch.object(owner, name, guarded):
        try:
            yield
        finally:
            if errors:
                raise StalePatch(f"the replacement of {name} failed") from errors[0]


def is_caught(bug: Callable[[], AbstractContextManager[None]], run: Callable[[int], object], pinned_seed: int) -> bool:
    """Returns True if some seed fails with the bug, and raises if that seed also fails without the bug.

    Prints the seed if it is not the pinned one.
    """
    for seed in (pinned_seed, *range(1, SEARCHED_SEEDS + 1)):
        try:
            with bug():
                run(seed)
        except AssertionError:
            break
    else:
        return False
    run(seed)
    if seed != pinned_seed:
        print(f"seed {pinned_seed} no longer catches the bug, but seed {seed} does")
    return True
