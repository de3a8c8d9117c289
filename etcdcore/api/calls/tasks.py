"""Adapts async functions to gRPC methods. Each call runs as a task, which is cancelled with the call.

Only infrequent methods are written as async functions. KV, Watch and keepalive handlers use callbacks, which are
cheaper than tasks.

Invariants:
1. A task ends when its call ends. Cancelling `CallTasks.serve` cancels all tasks.
2. A handler refuses a call by raising `CoreError`, `EtcdError`, `RequestInvalid` or `MessageInvalid`. Any other
   exception is a bug, which is logged once and answered with INTERNAL.
3. At most CALLS_MAX tasks run at once. Further calls are refused.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Final, final

from etcdcore.api.codec.generated import MessageInvalid
from etcdcore.errors import INTERNAL, INVALID_ARGUMENT, CoreError, ServerStopped, TooManyRequests
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.calls import Call, CallListener, StreamMethod, UnaryMethod
from etcdcore.rpc.status import EtcdError

CALLS_MAX: Final = 65_536
"""The limit on concurrent handler tasks.

An election's Observe stream, or a Lock call that waits for its lock, occupies a task until the call ends.
"""
INPUT_MESSAGES_MAX: Final = 1024
"""The limit on one streaming call's request messages that the handler has not read yet.

Requests pile up when the client keeps sending but does not read its responses. The call fails at this limit.
"""
INPUT_BYTES_MAX: Final = 4 << 20
"""The limit on the total size of one call's request messages that the handler has not read yet.

The message that crosses the limit is still accepted.
"""

_log = get_logger()


class RequestInvalid(Exception):
    """Raised by a handler to fail with INVALID_ARGUMENT when none of etcd's errors applies."""


class CallTasks:
    """The task group in which the async handlers of a member run."""

    def __init__(self) -> None:
        self._group: asyncio.TaskGroup | None = None
        self._count = 0
        self._is_started: Final = asyncio.Event()
        self._is_stopping: Final = asyncio.Event()

    async def serve(self) -> None:
        """Runs the task group for the gRPC handlers. Cancelling this coroutine cancels all handlers."""
        async with asyncio.TaskGroup() as group:
            self._group = group
            self._is_started.set()
            try:
                await self._is_stopping.wait()
            finally:
                self._group = None

    async def wait_started(self) -> None:
        """Waits until `serve` has started, so that calls are accepted."""
        await self._is_started.wait()

    def start(self, name: str, call: Call, work: Coroutine[object, object, None]) -> "asyncio.Task[None] | None":
        """Runs `work`, the handler of `call`, as a task.

        Refuses the call and returns None if `serve` is not running or CALLS_MAX tasks already run.
        """
        if self._group is None or self._count >= CALLS_MAX:
            work.close()
            call.refuse(ServerStopped() if self._group is None else TooManyRequests())
            return None
        self._count += 1
        task = self._group.create_task(self._run(call, work), name=name)

        def end(_: "asyncio.Task[None]") -> None:
            # This cannot be in `_run`, because a task that is cancelled before its first step never enters it.
            self._count -= 1
            work.close()

        task.add_done_callback(end)
        return task

    async def _run(self, call: Call, work: Coroutine[object, object, None]) -> None:
        """Runs a handler and converts its exception, if any, into the call's status."""
        try:
            await work
        except CoreError as error:
            call.refuse(error)
        except EtcdError as error:
            call.fail(error.code, error.text)
        except MessageInvalid as error:
            call.fail(INTERNAL, str(error))
        except RequestInvalid as error:
            call.fail(INVALID_ARGUMENT, str(error))
        except asyncio.CancelledError:
            call.refuse(ServerStopped())
            raise
        except Exception as error:  # Invariant 2.
            _log.exception("call_failed", peer=call.peer)
            call.fail(INTERNAL, f"{type(error).__name__} in a handler")


class CallStream(CallListener):
    """The async interface to one gRPC call. A handler awaits `receive` for each request and `send` for each response.

    `send` waits while the client reads too slowly.
    """

    def __init__(self, call: Call) -> None:
        self.call: Final = call
        self.task: asyncio.Task[None] | None = None
        self._received: Final[asyncio.Queue[bytes | None]] = asyncio.Queue()
        self._received_bytes = 0
        self._writable: Final = asyncio.Event()
        self._writable.set()

    async def receive(self) -> bytes | None:
        """Returns the client's next message, or None when the client has finished sending."""
        message = await self._received.get()
        if message is not None:
            self._received_bytes -= len(message)
        return message

    async def send(self, message: bytes) -> None:
        await self.wait_writable()
        self.call.send(message)

    async def wait_writable(self) -> None:
        """Waits until the client has read enough responses for more to be sent."""
        while not self.call.is_writable:
            self._writable.clear()
            await self._writable.wait()

    def message_received(self, message: bytes) -> None:
        if self._received.qsize() >= INPUT_MESSAGES_MAX or self._received_bytes >= INPUT_BYTES_MAX:
            self.call.refuse(TooManyRequests())
            self.call_cancelled()
            return
        self._received_bytes += len(message)
        self._received.put_nowait(message)

    def input_ended(self) -> None:
        self._received.put_nowait(None)

    def call_cancelled(self) -> None:
        if self.task is not None:
            self.task.cancel()

    def writable(self) -> None:
        self._writable.set()


UnaryHandler = Callable[[bytes, Call], Awaitable[bytes]]
ServerStreamHandler = Callable[[bytes, CallStream], Awaitable[None]]
StreamHandler = Callable[[CallStream], Awaitable[None]]


@final
class TaskMethod(UnaryMethod):
    """A unary method whose handler is an async function."""

    def __init__(self, path: str, tasks: CallTasks, handler: UnaryHandler) -> None:
        super().__init__(path)
        self._tasks: Final = tasks
        self._handler: Final = handler

    def call(self, request: bytes, call: Call) -> None:
        stream = CallStream(call)
        call.listener = stream
        stream.task = self._tasks.start(self.path, call, self._answer(request, call))

    async def _answer(self, request: bytes, call: Call) -> None:
        call.reply(await self._handler(request, call))


@final
class TaskStreamMethod(StreamMethod):
    """A bidirectional streaming method with an async handler. The call ends when the handler returns."""

    def __init__(self, path: str, tasks: CallTasks, handler: StreamHandler) -> None:
        super().__init__(path)
        self._tasks: Final = tasks
        self._handler: Final = handler

    def open(self, call: Call) -> CallListener:
        stream = CallStream(call)
        stream.task = self._tasks.start(self.path, call, self._answer(stream))
        return stream

    async def _answer(self, stream: CallStream) -> None:
        try:
            await self._handler(stream)
        except MessageInvalid as invalid:
            stream.call.fail(INTERNAL, invalid.in_stream)
            return
        stream.call.finish()


@final
class TaskServerStreamMethod(StreamMethod):
    """A server-streaming method with an async handler. The call ends when the handler returns."""

    def __init__(self, path: str, tasks: CallTasks, handler: ServerStreamHandler) -> None:
        super().__init__(path)
        self._tasks: Final = tasks
        self._handler: Final = handler

    def open(self, call: Call) -> CallListener:
        stream = CallStream(call)
        stream.task = self._tasks.start(self.path, call, self._answer(stream))
        return stream

    async def _answer(self, stream: CallStream) -> None:
        request = await stream.receive()
        if request is None:
            raise RequestInvalid("the call ended without a request")
        try:
            await self._handler(request, stream)
        except MessageInvalid as invalid:
            stream.call.fail(INTERNAL, invalid.in_stream)
            return
        stream.call.finish()
