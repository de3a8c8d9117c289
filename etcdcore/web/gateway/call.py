"""A gRPC call made by the JSON gateway. Its responses are queued until the HTTP handler reads them.

As in etcd, these calls are counted in the gRPC metrics.

Invariants:
1. The HTTP handler receives all responses in order, and then the status.
2. When `QUEUED_BYTES_HIGH` bytes are queued, `is_writable` becomes False. This is backpressure on the gRPC service.
"""

import asyncio
from collections import deque
from collections.abc import Mapping
from typing import Final, final

from etcdcore.errors import CANCELED, OK
from etcdcore.rpc.calls import Call, MethodTable

QUEUED_BYTES_HIGH: Final = 64 * 1024


@final
class GatewayCall(Call):
    """The queue between a service and the HTTP request that called it.

    Call `next_message` until it returns None. `code` and `text` then hold the status.
    """

    __slots__ = (
        "_messages",
        "_path",
        "_queued_bytes",
        "_readable",
        "_started_s",
        "_table",
        "_writable",
        "code",
        "text",
    )

    def __init__(self, table: MethodTable, path: str, metadata: Mapping[str, str], peer: str) -> None:
        super().__init__(metadata, peer)
        self._table: Final = table
        self._path: Final = path
        self._messages: Final[deque[bytes]] = deque()
        self._queued_bytes = 0
        self._readable: Final = asyncio.Event()
        self._writable: Final = asyncio.Event()
        self._writable.set()
        self.code = OK
        self.text = ""
        self._started_s: Final = asyncio.get_running_loop().time()
        table.started[path] = table.started.get(path, 0) + 1

    # Called by the service.

    def send(self, message: bytes) -> None:
        if self.is_done:
            return
        self._messages.append(message)
        self._table.sent_bytes += len(message)
        method = self._table.streams.get(self._path)
        if method is not None:
            method.sent_count += 1
        self._queued_bytes += len(message)
        if self._queued_bytes >= QUEUED_BYTES_HIGH:
            self.is_writable = False
            self._writable.clear()
        self._readable.set()

    def reply(self, message: bytes) -> None:
        self.send(message)
        self.finish()

    def finish(self) -> None:
        self._end(OK, "")

    def fail(self, code: int, text: str) -> None:
        self._end(code, text)

    def _end(self, code: int, text: str) -> None:
        if self.is_done:
            return
        self.is_done = True
        self.code, self.text = code, text
        ended = (self._path, code)
        self._table.handled[ended] = self._table.handled.get(ended, 0) + 1
        self._table.note_handling(self._path, asyncio.get_running_loop().time() - self._started_s)
        self._readable.set()
        self._writable.set()

    # Called by the HTTP request's task.

    async def next_message(self) -> bytes | None:
        while not self._messages:
            if self.is_done:
                return None
            self._readable.clear()
            await self._readable.wait()
        message = self._messages.popleft()
        self._queued_bytes -= len(message)
        if not self.is_writable and not self.is_done and self._queued_bytes < QUEUED_BYTES_HIGH // 2:
            self.is_writable = True
            self._writable.set()
            if self.listener is not None:
                self.listener.writable()
        return message

    async def wait_writable(self) -> None:
        """Waits until the queue of responses has free space, or the call has ended."""
        await self._writable.wait()

    def cancel(self, code: int = CANCELED, text: str = "context canceled") -> None:
        """Ends the call and drops its queued messages, because the client disconnected or its deadline passed."""
        if self.is_done:
            return
        self._messages.clear()
        self._end(code, text)
        if self.listener is not None:
            self.listener.call_cancelled()
