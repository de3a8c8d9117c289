"""Estimates the processing cost of requests, so that expensive work can be spread over event-loop iterations.

Costs are in bytes, because the time to decode, validate and apply a request is proportional to its length. See
`etcdcore.slicing` for each iteration's time budget.
"""

from typing import Final

from zkbridge import opcodes

REQUEST_COST: Final = 256
"""The fixed overhead, in bytes, that is added to a request's length to estimate its processing cost."""

STEP_COST: Final = 16 * 1024
"""How many bytes of one client's requests are processed before the server checks whether to yield to other clients.

The value equals about 60 small requests, or 400 operations of a multi.
"""

LARGE_REPLY_BYTES: Final = 32 * 1024
"""The size above which a reply counts as large.

Each event-loop iteration builds its first large reply at once, and further large replies only if it has time left.
"""


def is_long_read(opcode: int) -> bool:
    """Returns True for the read opcodes that may be slow regardless of message size, such as getEphemerals."""
    return (
        opcode == opcodes.GET_EPHEMERALS
        or opcode == opcodes.MULTI_READ
        or opcode == opcodes.SET_WATCHES
        or opcode == opcodes.SET_WATCHES2
    )
