"""Estimates the cost of requests, to decide when their processing must ask the slicer (`etcdcore.slicing`) for time.

The unit is the byte: decoding, planning and applying a request all take time in proportion to its length.
"""

from typing import Final

from zkbridge import opcodes

REQUEST_COST: Final = 256
"""The cost of a request in addition to its length."""

STEP_COST: Final = 16 * 1024
"""The work that one connection may cause without asking: about 60 small requests, or 400 operations of a multi. It is
also the size of one step of longer work."""

LARGE_REPLY_BYTES: Final = 32 * 1024
"""One reply of this size in an event-loop iteration is built at once. Further ones ask."""


def is_long_read(opcode: int) -> bool:
    """Whether the cost of the read can exceed what the lengths of its request and its reply suggest."""
    return (
        opcode == opcodes.GET_EPHEMERALS
        or opcode == opcodes.MULTI_READ
        or opcode == opcodes.SET_WATCHES
        or opcode == opcodes.SET_WATCHES2
    )
