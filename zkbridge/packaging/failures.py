"""Classifies the log of a failed pip run, so that the user gets the cause and a remedy."""

from __future__ import annotations

import re
from dataclasses import dataclass

LAST_LINES = 12


@dataclass(frozen=True, slots=True)
class Reason:
    """The cause of a failed wheel build. If `is_in_sources` is true, building the same sources would fail again."""

    text: str
    is_in_sources: bool


NO_INDEX = Reason(
    "the Python package index is unreachable or lacks a required package; check the network and pip's settings "
    "(pip config list; pip config debug), then try again",
    False,
)
DISK_FULL = Reason("the disk is full; free space in the temporary directory and in this one, then try again", False)
KILLED = Reason("the compiler was killed, most likely for lack of memory; 2 GiB should be free", False)
NO_COMPILER = Reason(
    "the C compiler or Python's headers are missing or do not work; on Debian: apt-get install gcc libc6-dev "
    "python3-dev, then try again",
    False,
)
NOT_TRANSLATED = Reason("mypyc rejected the sources", True)
NOT_COMPILED = Reason("the C compiler rejected the sources or mypyc's output", True)
UNKNOWN = Reason("the log shows no known cause", False)
# The first match wins. The order matters: a full disk, for example, also makes the compiler fail.
PATTERNS = (
    (DISK_FULL, r"No space left on device"),
    (
        NO_INDEX,
        r"No matching distribution found|Could not find a version that satisfies|NewConnectionError|ConnectTimeoutError"
        r"|Temporary failure in name resolution|Name or service not known|ReadTimeoutError|ProxyError"
        r"|CERTIFICATE_VERIFY_FAILED|SSLError|HTTP error 5\d\d|HTTP error 4\d\d|ConnectionResetError",
    ),
    (
        KILLED,
        r"Killed signal terminated|internal compiler error: Killed|cannot allocate memory|exit code -9"
        r"|died with <Signals",
    ),
    (
        NO_COMPILER,
        r"Python\.h: No such file|(gcc|cc|clang)['\"]?: No such file"
        r"|command '[^']*(gcc|cc|clang)[^']*' failed: No such file"
        r"|No such file or directory: '[^']*(gcc|cc|clang)'"
        r"|unable to execute|C compiler cannot create executables|stdlib\.h: No such file|stdio\.h: No such file",
    ),
    (NOT_TRANSLATED, r"\.py:\d+: error:"),
    (
        NOT_COMPILED,
        r"\.[ch]:\d+:\d+: (fatal )?error:|failed with exit (code|status)|CompileError"
        r"|[eE]rror: Command .* returned non-zero exit status",
    ),
)


def find_reason(log: str) -> Reason:
    """Returns the cause of a failed wheel build, recognized from pip's output."""
    return next((reason for reason, pattern in PATTERNS if re.search(pattern, log)), UNKNOWN)


def last_lines(log: str) -> str:
    """Returns an excerpt of the log for the terminal: its error lines, then its last lines."""
    lines = [line.rstrip() for line in log.splitlines() if line.strip()]
    errors = [line for line in lines[:-LAST_LINES] if re.search(r"(^|\W)(fatal )?error:", line, re.IGNORECASE)]
    shown = [*errors[:LAST_LINES], *lines[-LAST_LINES:]]
    return "\n".join(f"  | {line[:200]}" for line in shown)
