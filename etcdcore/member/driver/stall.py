"""Detects that a leader's disk has stalled for an election timeout. Such a leader should transfer leadership."""

from typing import Final, final

DISK_FULL: Final = -1
"""The value to pass to `StallWatch.has_stalled` when no log write is in progress because the disk is full."""


@final
class StallWatch:
    """Detects a log write that has not finished within an election timeout.

    Example, election timeout 10 ticks: a write in flight from tick 1 is reported at ticks 11, 21 and so on.
    """

    __slots__ = ("_election_ticks", "_ticks", "_token")

    def __init__(self, election_ticks: int) -> None:
        self._election_ticks: Final = election_ticks
        self._token = 0
        self._ticks = 0

    def has_stalled(self, token: int) -> bool:
        """Advances by one tick. Returns True each time the disk has made no progress for another election timeout.

        `token` is the sequence number of the oldest unfinished log write, so an unchanged value means no progress. If
        no write is in progress, pass DISK_FULL for a full disk and 0 otherwise.
        """
        if token != self._token:
            self._token, self._ticks = token, 0
        elif token:
            self._ticks += 1
            return self._ticks % self._election_ticks == 0
        return False
