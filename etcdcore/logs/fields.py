"""Formats durations and sizes for log events as etcd does."""

from typing import Final

_SIZE_UNITS: Final = ("kB", "MB", "GB", "TB", "PB")


def duration(seconds: float) -> str:
    """Formats seconds as a Go duration: `0s`, `100ms`, `1.5s`, `1m0s`, `2h0m0s`."""
    sign, nanoseconds = "-" if seconds < 0 else "", round(abs(seconds) * 1e9)
    if nanoseconds == 0:
        return "0s"
    for unit, size in (("ns", 1), ("µs", 1_000), ("ms", 1_000_000)):
        if nanoseconds < size * 1000:
            return f"{sign}{_decimal(nanoseconds, size)}{unit}"
    minutes, rest = divmod(nanoseconds, 60_000_000_000)
    text = f"{_decimal(rest, 1_000_000_000)}s"
    if minutes:
        hours, minutes = divmod(minutes, 60)
        text = f"{hours}h{minutes}m{text}" if hours else f"{minutes}m{text}"
    return sign + text


def _decimal(number: int, size: int) -> str:
    whole, part = divmod(number, size)
    return f"{whole}.{str(size + part)[1:]}".rstrip("0").rstrip(".") if part else str(whole)


def byte_size(byte_count: int) -> str:
    """Formats a size in SI units, with one decimal below 10: `512 B`, `4.1 kB`, `25 kB`."""
    value, unit = float(byte_count), "B"
    for larger in _SIZE_UNITS:
        if value < 1000:
            break
        value, unit = value / 1000, larger
    value = round(value, 1)
    return f"{value:.1f} {unit}" if value < 10 and unit != "B" else f"{value:.0f} {unit}"


def store_sizes(file_bytes: int, used_bytes: int) -> dict[str, object]:
    """Returns the four fields in which etcd logs the size of its store."""
    used_bytes = min(used_bytes, file_bytes)
    return {
        "current-db-size-bytes": file_bytes,
        "current-db-size": byte_size(file_bytes),
        "current-db-size-in-use-bytes": used_bytes,
        "current-db-size-in-use": byte_size(used_bytes),
    }
