"""Sees that a leader's disk has stood still for an election timeout: it holds up all, and should hand over. Pure."""

from typing import Final, final

DISK_FULL: Final = -1
"""In a write's place: there is none, since the disk is full."""


@final
class StallWatch:
    """Asked with every tick. Example, 10 ticks: a write under way from tick 1 on has stalled at 11, and at 21."""

    __slots__ = ("_election_ticks", "_ticks", "_token")

    def __init__(self, election_ticks: int) -> None:
        self._election_ticks: Final = election_ticks
        self._token = 0
        self._ticks = 0

    def has_stalled(self, token: int) -> bool:
        """`token` is the oldest write under way, or `NO_ROOM`; 0 for neither."""
        if token != self._token:
            self._token, self._ticks = token, 0
        elif token:
            self._ticks += 1
            return self._ticks % self._election_ticks == 0
        return False
