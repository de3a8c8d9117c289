"""A planted bug has a seed that finds it, kept beside its name so that the test is quick."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Final

SEARCHED: Final = 100
"""When the product has changed, the kept seed may be another run, and one of the first so many has to do."""


def finds(plant: Callable[[], AbstractContextManager[None]], run: Callable[[int], object], kept_seed: int) -> bool:
    """Whether a run with the bug fails. Tells which seed to keep, if it is another one now."""
    for seed in (kept_seed, *range(1, SEARCHED + 1)):
        with plant():
            try:
                run(seed)
            except AssertionError:
                if seed != kept_seed:
                    print(f"seed {kept_seed} does not find it any more, {seed} does")
                return True
    return False
