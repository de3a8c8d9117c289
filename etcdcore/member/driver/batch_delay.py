"""Whether to look at the sockets once more before what has come is sent on together.

Many clients who were answered together come back over several turns of the loop. Without this, the first of them would
have a round of their own, for which all others wait.

last time 20 | turn 1: 3 have come, wait | turn 2: 11, wait | turn 3: 20, send
"""

from typing import Final, final

ITERATIONS_MAX: Final = 16
"""A request waits for so many turns of the loop at most. A turn is a fraction of the time that a sync or a round trip
takes, and no timer is involved."""


@final
class BatchDelay:
    """Decides it for one kind of requests: a member's commands, or its reads."""

    __slots__ = ("_count", "_iteration_count", "_sent_count")

    def __init__(self) -> None:
        self._count = 0
        self._iteration_count = 0
        self._sent_count = 0
        """How many went last time: as many clients at least seem to be at it."""

    def should_wait(self, count: int) -> bool:
        """Asked once a turn: true if fewer are here than last time, and more come with every turn."""
        if count >= self._sent_count or count == self._count or self._iteration_count >= ITERATIONS_MAX:
            return False
        self._count = count
        self._iteration_count += 1
        return True

    def sent(self, count: int) -> None:
        """All that were here have gone."""
        self._count = self._iteration_count = 0
        if count:
            self._sent_count = count
