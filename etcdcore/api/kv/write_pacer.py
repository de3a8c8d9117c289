"""Throttles writes that visit many keys, so that they are not batched into one log entry that is slow to apply.

Every member applies an entry in one step. The commands that this member has in flight therefore visit at most
`KEYS_IN_FLIGHT_MAX` keys in total, unless a single command visits more. Further commands wait here in order.
"""

from collections import deque
from collections.abc import Callable
from typing import Final, final

from etcdcore.slicing import current_slicer

KEYS_IN_FLIGHT_MAX: Final = 20_000
FEW_KEYS: Final = 64
"""A command that visits at most this many keys is not throttled."""
WAITING_BYTES_MAX: Final = 64 << 20
COMMAND_BYTES: Final = 1024
"""The overhead counted for each waiting command, in addition to its length."""


@final
class WritePacer:
    """Limits the keys visited by writes in flight. Each accepted command must call `release` once, when it ends."""

    __slots__ = ("_is_due", "_key_count", "_waiting", "_waiting_bytes")

    def __init__(self) -> None:
        self._key_count = 0
        self._waiting: Final[deque[tuple[int, int, Callable[[], None]]]] = deque()
        self._waiting_bytes = 0
        self._is_due = False

    def add(self, key_count: int, request_bytes: int, propose: Callable[[], None]) -> bool:
        """Calls `propose` now or later. Returns False instead if too many commands are waiting."""
        if not self._waiting and self._fits(key_count):
            self._key_count += key_count
            propose()
            return True
        if self._waiting_bytes >= WAITING_BYTES_MAX:
            return False
        self._waiting_bytes += COMMAND_BYTES + request_bytes
        self._waiting.append((key_count, COMMAND_BYTES + request_bytes, propose))
        return True

    def release(self, key_count: int) -> None:
        self._key_count -= key_count
        if self._waiting and not self._is_due:
            self._is_due = True
            current_slicer().defer(self._propose_waiting)

    def _fits(self, key_count: int) -> bool:
        return not self._key_count or self._key_count + key_count <= KEYS_IN_FLIGHT_MAX

    def _propose_waiting(self) -> None:
        self._is_due = False
        while self._waiting and self._fits(self._waiting[0][0]):
            key_count, size, propose = self._waiting.popleft()
            self._waiting_bytes -= size
            self._key_count += key_count
            propose()
