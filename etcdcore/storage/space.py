"""Divides a small volume between the log and the store.

Example, 100 MiB free: a segment has 4 MiB and a checkpoint follows every 4 MiB of log, so the segment in use, the spare
and those that wait for a checkpoint take about 16 MiB. From 1 GiB on, the volume changes nothing.
"""

from typing import Final, final

VOLUME_BYTES_MIN: Final = 8 << 20
"""A new member does not start with less free space."""
RESERVE_BYTES_MAX: Final = 64 << 20
_SEGMENT_SHARE: Final = 16
_SEGMENT_BYTES_MIN: Final = 256 << 10
_AVAILABLE_BYTES_AMPLE: Final = 128 << 20


@final
class SpacePlan:
    """Made at the start from `usable_bytes`: the free space, and what the log takes already."""

    __slots__ = ("_share_bytes", "reserve_bytes", "usable_bytes")

    def __init__(self, usable_bytes: int) -> None:
        self.usable_bytes: Final = usable_bytes
        share_bytes = max(usable_bytes // _SEGMENT_SHARE, _SEGMENT_BYTES_MIN)
        # A power of two, so that most restarts choose the same size.
        self._share_bytes: Final = 1 << (share_bytes.bit_length() - 1)
        self.reserve_bytes: Final = min(2 * self._share_bytes, RESERVE_BYTES_MAX)
        """Snapshots and backups fail rather than leave the log less free space than this."""

    def fit(self, log_bytes: int) -> int:
        """The configured size of a segment, or of the log between two checkpoints, reduced to fit the volume."""
        return min(log_bytes, self._share_bytes)


def is_store_low_on_space(free_bytes: int, file_bytes: int, used_bytes: int) -> bool:
    """Whether the store may soon fill the volume. Its free pages count as available.

    A compaction needs space itself, and the pages that it frees can be used only after the next checkpoint.
    """
    return free_bytes + file_bytes - used_bytes < min(3 * used_bytes, _AVAILABLE_BYTES_AMPLE)
