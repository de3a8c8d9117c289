"""Scales the counts of seeds, examples, kills and operations in all tests by one factor."""

import math
import os

VARIABLE = "ZKBRIDGE_TEST_SCALE"


def parse_scale(text: str) -> float:
    """Raises ValueError unless the text is a positive number."""
    factor = float(text)
    if not 0 < factor < math.inf:
        raise ValueError(f"the scale must be a positive number such as 0.1 or 2, not {text!r}")
    return factor


def scaled(full_count: int, minimum: int = 1) -> int:
    """Returns `full_count` times the scale factor, but at least `minimum`, below which the test's assertions fail."""
    return max(minimum, round(full_count * parse_scale(os.environ.get(VARIABLE, "1"))))
