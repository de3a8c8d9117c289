"""Parses durations in Go's notation, which etcd's flags use."""

import re
from typing import Final

from etcdcore.config.errors import ConfigError

_DURATION_UNITS: Final = {"ns": 1e-9, "us": 1e-6, "µs": 1e-6, "μs": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0}


def parse_duration(text: str) -> float:
    """Parses a Go duration such as `1h30m`, `500ms`, `-1.5s` or `0` into seconds. Raises ConfigError."""
    rest = text[1:] if text[:1] in ("-", "+") else text
    if rest == "0":
        return 0.0
    seconds = 0.0
    found = ""
    for number, unit in re.findall(r"(\d+\.?\d*|\.\d+)([a-zµμ]+)", rest):
        if unit not in _DURATION_UNITS:
            raise ConfigError(f"{text!r}: unknown unit {unit!r}; expected a duration such as 500ms, 10s or 1h30m")
        seconds += float(number) * _DURATION_UNITS[unit]
        found += number + unit
    if not rest or found != rest:
        raise ConfigError(f"{text!r} is not a duration; expected one such as 500ms, 10s or 1h30m")
    return -seconds if text.startswith("-") else seconds
