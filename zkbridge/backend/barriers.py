"""A barrier that a task waits for (shell)."""

import asyncio
from typing import Final, final

from zkbridge.backend.interface import Backend, BarrierToken


async def reach_barrier(backend: Backend) -> bool:
    """Whether the sink has heard of all that was committed when this was called. False: it may be asked again, since
    the leader has changed, say."""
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
