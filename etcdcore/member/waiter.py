"""Lets a coroutine await the outcome of a command, which the member reports through a `Proposal` callback."""

import asyncio
from typing import Final, final

from etcdcore.apply.results import Outcome
from etcdcore.errors import CoreError
from etcdcore.member.proposals import Proposal


@final
class Waiter(Proposal):
    """Lets a coroutine await the outcome of a submitted command. It creates a future, so the hot path avoids it."""

    __slots__ = ("future",)

    def __init__(self) -> None:
        self.future: Final[asyncio.Future[Outcome | int]] = asyncio.get_running_loop().create_future()

    def applied(self, result: Outcome | int) -> None:
        if not self.future.done():
            self.future.set_result(result)

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        if not self.future.done():
            self.future.set_result(error)

    async def result(self) -> Outcome | int:
        """Waits for the command's result. Raises the command's error, or the reason why the command was not applied."""
        result = await self.future
        if isinstance(result, CoreError):
            raise result
        return result
