"""Awaits a coroutine unless shutdown or the loss of the quorum comes first."""

import asyncio
from collections.abc import Coroutine
from typing import Any, Final, TypeVar

from zkbridge.backend.ensemble_interface import Ensemble

STRANDED_POLL_S: Final = 0.02

_Result = TypeVar("_Result")


async def unless_stopped(work: Coroutine[Any, Any, _Result], stop: asyncio.Event) -> _Result | None:
    """Returns the result of `work`. If `stop` is set first, cancels `work` and returns None."""
    async with asyncio.TaskGroup() as group:
        working = group.create_task(work, name="awaited start")
        stopping = group.create_task(stop.wait(), name="wait stop")
        await asyncio.wait((working, stopping), return_when=asyncio.FIRST_COMPLETED)
        stopping.cancel()
        if not working.done():
            working.cancel()
            return None
    return working.result()


async def unless_stranded(work: Coroutine[Any, Any, None], ensemble: Ensemble) -> bool:
    """Awaits `work` and returns True. If the ensemble loses its quorum first, cancels `work` and returns False."""
    async with asyncio.TaskGroup() as group:
        working = group.create_task(work, name="drain")
        while not (await asyncio.wait((working,), timeout=STRANDED_POLL_S))[0]:
            if ensemble.is_stranded():
                working.cancel()
                return False
    return True
