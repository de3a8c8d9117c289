"""Scales down the WAL's sizes when the disk has little free space, so that space remains for the store.

A checkpoint syncs the store, after which older WAL segments can be removed. Example: with 100 MiB free, a segment has 4
MiB and a checkpoint follows every 4 MiB of log. The current segment, the preallocated next one and the segments that
await a checkpoint then take about 16 MiB. With 1 GiB or more, the default sizes apply.
"""

from typing import Final, final

VOLUME_BYTES_MIN: Final = 8 << 20
"""The free disk space that a new member needs to start."""
RESERVE_BYTES_MAX: Final = 64 << 20
_SEGMENT_SHARE: Final = 16
_SEGMENT_BYTES_MIN: Final = 256 << 10
_AVAILABLE_BYTES_AMPLE: Final = 128 << 20


@final
class SpacePlan:
    """Size limits for the WAL, derived at startup from `usable_bytes`: the free disk space plus the WAL's size."""

    __slots__ = ("_share_bytes", "reserve_bytes", "usable_bytes")

    def __init__(self, usable_bytes: int) -> None:
        self.usable_bytes: Final = usable_bytes
        share_bytes = max(usable_bytes // _SEGMENT_SHARE, _SEGMENT_BYTES_MIN)
        # A power of two, so that most restarts choose the same size.
        self._share_bytes: Final = 1 << (share_bytes.bit_length() - 1)
        self.reserve_bytes: Final = min(2 * self._share_bytes, RESERVE_BYTES_MAX)
        """The free disk space kept for the WAL. Writing a snapshot or a backup fails if it would use this space."""

    def fit(self, log_bytes: int) -> int:
        """Caps a configured WAL size, such as the segment size, at about a sixteenth of the usable disk space."""
        return min(log_bytes, self._share_bytes)


def is_store_low_on_space(free_bytes: int, file_bytes: int, used_bytes: int) -> bool:
    """Returns True if the store may soon fill the disk. Free pages inside the store's file count as available space.

    The margin is generous because a compaction needs space itself, and the pages that a compaction frees become
    reusable only after the next sync of the store.
    """
    return free_bytes + file_bytes - used_bytes < min(3 * used_bytes, _AVAILABLE_BYTES_AMPLE)
