"""Finds the name that a user probably meant by a mistyped flag, subcommand, key or environment variable.

Both zkbridge and etcdcore use this module.
"""

import difflib
import functools
import re
from collections.abc import Iterable, Mapping
from typing import Final

DID_YOU_MEAN: Final = "; did you mean "
_SIMILARITY_MIN: Final = 0.8
_NAME_LENGTH_MAX: Final = 200


@functools.lru_cache(maxsize=1024)
def fold(name: str) -> str:
    """Normalizes case and punctuation: `dataDir`, `--data-dir` and `DATA_DIR` all become `datadir`."""
    return re.sub(r"[^a-z0-9]", "", name.lower())


def closest(typed: str, names: Iterable[str], aliases: Mapping[str, str] | None = None) -> str | None:
    """Returns the name most similar to `typed`, or None if no name is close.

    `aliases` maps alternative spellings to names. If an alias is the best match, the name for that alias is returned.
    """
    by_folded = {fold(alias): name for alias, name in (aliases or {}).items()} | {fold(name): name for name in names}
    folded = fold(typed[:_NAME_LENGTH_MAX])
    if folded in by_folded:
        return by_folded[folded]
    # In a short name, two swapped letters lower the similarity score too much, so swaps are tried first.
    for index in range(len(folded) - 1):
        swapped = folded[:index] + folded[index + 1] + folded[index] + folded[index + 2 :]
        if swapped in by_folded:
            return by_folded[swapped]
    matches = difflib.get_close_matches(folded, by_folded, 1, _SIMILARITY_MIN)
    return by_folded[matches[0]] if matches else None


def did_you_mean(name: str | None, prefix: str = "") -> str:
    """Returns the "; did you mean ...?" suffix for an error message, or an empty string if `name` is None."""
    return "" if name is None else f"{DID_YOU_MEAN}{prefix}{name}?"
