"""Decides whether to delay a batch of requests by one event-loop iteration, so that more requests can join it.

When many clients are answered at once, their next requests arrive spread over several iterations. Without a delay, the
first few requests would take a disk sync or a round trip of their own, and all the others would wait behind them.

Example: the previous batch had 20 requests. The new batch is held when it has 3 requests and again when it has 11. It
is sent in the third iteration, when it has 20.
"""

from typing import Final, final

ITERATIONS_MAX: Final = 16
"""The most event-loop iterations for which a batch is held so that more requests can join it.

An iteration is much shorter than a disk sync or a round trip. A timer would leave the process idle until it fires.
"""


@final
class BatchDelay:
    """Decides when a batch of requests is sent. Writes and linearizable reads each have their own instance."""

    __slots__ = ("_count", "_iteration_count", "_sent_count")

    def __init__(self) -> None:
        self._count = 0
        self._iteration_count = 0
        self._sent_count = 0
        """The size of the last batch, which estimates the number of active clients."""

    def should_wait(self, count: int) -> bool:
        """Returns whether to hold a batch of `count` requests for one more event-loop iteration.

        A batch is held while it is still growing and is smaller than the previous batch. Call this once per iteration.
        """
        if count >= self._sent_count or count == self._count or self._iteration_count >= ITERATIONS_MAX:
            return False
        self._count = count
        self._iteration_count += 1
        return True

    def sent(self, count: int) -> None:
        """Records that a batch of `count` requests was sent."""
        self._count = self._iteration_count = 0
        if count:
            self._sent_count = count
