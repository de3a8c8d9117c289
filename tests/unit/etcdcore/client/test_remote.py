"""grpcio's errors become EtcdError, unless the calling task itself is cancelled."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

import grpc
import pytest

from etcdcore.client.remote import RemoteChannel
from etcdcore.rpc.channel import Stream
from etcdcore.rpc.status import EtcdError

Use = Callable[[Stream], Coroutine[Any, Any, object]]
USES: dict[str, Use] = {"send": lambda stream: stream.send(b"request"), "receive": lambda stream: stream.receive()}


class StuckCall:
    """A fake grpcio call whose server neither reads nor sends messages."""

    def __init__(self) -> None:
        self.is_waiting = asyncio.Event()
        self._ending: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    async def write(self, _: bytes) -> None:
        self.is_waiting.set()
        await self._ending

    async def read(self) -> bytes:
        self.is_waiting.set()
        await self._ending
        return b""

    def cancel(self) -> None:
        self._ending.cancel()

    def cancelled(self) -> bool:
        """grpcio reports a cancellation only later, when its core delivers the call's status."""
        return False


class StuckChannel:
    """A fake grpcio channel with one call."""

    def __init__(self, call: StuckCall) -> None:
        self._call = call

    def stream_stream(self, _: str) -> Callable[..., StuckCall]:
        return lambda metadata: self._call


async def _end(monkeypatch: pytest.MonkeyPatch, use: Use, is_task_cancelled: bool) -> BaseException:
    """Cancels a gRPC call or the task that waits for the call, and returns the exception that the task gets."""
    call = StuckCall()
    monkeypatch.setattr(grpc.aio, "insecure_channel", lambda *_: StuckChannel(call))
    stream = RemoteChannel(["http://somewhere"], None).stream("/a.Service/Method", {})
    raised: list[BaseException] = []

    async def wait() -> None:
        try:
            await use(stream)
        except (EtcdError, asyncio.CancelledError) as error:
            raised.append(error)

    async with asyncio.TaskGroup() as group:
        task = group.create_task(wait())
        await call.is_waiting.wait()
        if is_task_cancelled:
            task.cancel()
        else:
            stream.cancel()
    return raised[0]


@pytest.mark.parametrize("use", USES.values(), ids=USES)
def test_cancelling_a_call_does_not_cancel_the_task_that_waits_for_it(
    monkeypatch: pytest.MonkeyPatch, use: Use
) -> None:
    """The proxy may close a watch while a client's task waits for a progress request. That task must keep running."""
    error = asyncio.run(_end(monkeypatch, use, is_task_cancelled=False))
    assert isinstance(error, EtcdError)
    assert error.text == "the call was cancelled"


@pytest.mark.parametrize("use", USES.values(), ids=USES)
def test_a_cancelled_task_gets_cancelled_error(monkeypatch: pytest.MonkeyPatch, use: Use) -> None:
    assert isinstance(asyncio.run(_end(monkeypatch, use, is_task_cancelled=True)), asyncio.CancelledError)


def test_calls_that_fail_together_switch_the_endpoint_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """With two endpoints, a second switch would lead back to the endpoint that failed."""

    async def dialed() -> list[str]:
        targets: list[str] = []
        channels = {name: StuckChannel(StuckCall()) for name in ("bad", "good")}
        monkeypatch.setattr(grpc.aio, "insecure_channel", lambda name, _: targets.append(name) or channels[name])
        channel = RemoteChannel(list(channels), None)
        for _ in range(2):
            channel.stream("/a.Service/Method", {})
        for _ in range(2):
            channel.try_another()
        channel.stream("/a.Service/Method", {})
        return targets

    assert asyncio.run(dialed()) == ["bad", "good"]
