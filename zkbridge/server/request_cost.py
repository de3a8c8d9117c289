"""Estimates the cost of requests, to decide when their processing must ask the slicer (`etcdcore.slicing`) for time.

The unit is the byte: decoding, planning and applying a request all take time in proportion to its length.
"""

from typing import Final

from zkbridge import opcodes

REQUEST_COST: Final = 256
"""The cost of a request in addition to its length."""

STEP_COST: Final = 16 * 1024
"""The work that one connection may cause without asking the slicer, and the size of one slice of longer work.

It equals about 60 small requests, or 400 operations of a multi.
"""

LARGE_REPLY_BYTES: Final = 32 * 1024
"""The size above which a reply is large. In each event-loop iteration, only the first skips the slicer."""


def is_long_read(opcode: int) -> bool:
    """Returns whether the read can cost more than the lengths of its request and its reply suggest."""
    return (
        opcode == opcodes.GET_EPHEMERALS
        or opcode == opcodes.MULTI_READ
        or opcode == opcodes.SET_WATCHES
        or opcode == opcodes.SET_WATCHES2
    )
