"""Lets a task wait until this server has caught up with all committed writes. Such a wait is called a barrier."""

import asyncio
from typing import Final, final

from zkbridge.backend.interface import Backend, BarrierToken


async def reach_barrier(backend: Backend) -> bool:
    """Waits until this server has applied every revision that was committed at the time of the call.

    Returns False if the linearizable read behind this wait failed, for example because the leader changed. The caller
    may then retry.
    """
    barrier = _Barrier()
    backend.request_barrier(barrier)
    return await barrier.is_reached


@final
class _Barrier(BarrierToken):
    __slots__ = ("is_reached",)

    def __init__(self) -> None:
        self.is_reached: Final[asyncio.Future[bool]] = asyncio.get_running_loop().create_future()

    def barrier_reached(self, revision: int) -> None:
        self._end(is_reached=True)

    def barrier_dropped(self, reason: str) -> None:
        self._end(is_reached=False)

    def _end(self, is_reached: bool) -> None:
        if not self.is_reached.done():
            self.is_reached.set_result(is_reached)
