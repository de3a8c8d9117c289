"""Throttles writes that read or change many keys.

Unthrottled, many such writes could be batched into one log entry, and applying that entry would block the event loop.

A member's throttled writes in flight access at most `KEYS_IN_FLIGHT_MAX` keys in total. Further writes wait in order. A
write that exceeds the limit by itself runs without other throttled writes.
"""

from collections import deque
from collections.abc import Callable
from typing import Final, final

from etcdcore.slicing import current_slicer

KEYS_IN_FLIGHT_MAX: Final = 20_000
FEW_KEYS: Final = 64
"""A write that reads or changes at most this many keys is not throttled."""
WAITING_BYTES_MAX: Final = 64 << 20
COMMAND_BYTES: Final = 1024
"""The overhead counted towards WAITING_BYTES_MAX for each waiting command, in addition to the request's length."""


@final
class WritePacer:
    """Limits the total number of keys that the large writes in flight read or change.

    For each command that `add` has accepted, the caller must call `release` once, when the command ends.
    """

    __slots__ = ("_is_due", "_key_count", "_waiting", "_waiting_bytes")

    def __init__(self) -> None:
        self._key_count = 0
        self._waiting: Final[deque[tuple[int, int, Callable[[], None]]]] = deque()
        self._waiting_bytes = 0
        self._is_due = False

    def add(self, key_count: int, request_bytes: int, propose: Callable[[], None]) -> bool:
        """Calls `propose` to start a write that accesses `key_count` keys, either now or after earlier writes finish.

        The write waits if the writes in flight would otherwise access more than KEYS_IN_FLIGHT_MAX keys in total.
        Returns False, and never calls `propose`, if too many writes are already waiting.
        """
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
