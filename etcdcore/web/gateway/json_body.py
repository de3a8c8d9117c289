"""Converts the JSON gateway's responses from protobuf to JSON.

A large response is converted in steps, so that the event loop is not blocked, and counts towards the server's memory
limit for responses.
"""

import asyncio
from collections.abc import AsyncIterator
from typing import Final, final

from google.protobuf.message import Message

from etcdcore.rpc.response_memory import Holder, ResponseMemory
from etcdcore.slicing import current_slicer
from etcdcore.web.gateway.json_pieces import PIECE_BYTES, write_pieces
from etcdcore.web.gateway.json_write import write_message


def is_small(response: bytes) -> bool:
    return len(response) <= PIECE_BYTES


def write_small(kind: type[Message], response: bytes) -> bytes:
    return write_message(kind.FromString(response)).encode()


def holder_of_task(memory: ResponseMemory) -> Holder:
    """Returns a `Holder`, which records how much memory the current task's HTTP response uses.

    If the client stops reading and other responses need the memory, the current task is cancelled, which disconnects
    the client.
    """
    task = asyncio.current_task()
    assert task is not None
    holder = Holder(memory)
    holder.disconnect = task.cancel
    return holder


@final
class JsonBody(AsyncIterator[bytes]):
    """Yields the JSON of one large response in pieces.

    A piece is converted from protobuf only when the client has read the previous piece. The response counts towards the
    server's memory limit for responses until the HTTP server calls `aclose`.
    """

    def __init__(self, kind: type[Message], response: bytes, memory: ResponseMemory) -> None:
        self._pieces = write_pieces(kind, response, 0, len(response))
        self._holder: Final = holder_of_task(memory)
        self._holder.hold(len(response))

    async def __anext__(self) -> bytes:
        # Waiting for the conversion to be scheduled is the server's delay, so it must not count as the client not
        # reading.
        holder, loop = self._holder, asyncio.get_running_loop()
        disconnect, holder.disconnect = holder.disconnect, None
        started_s = loop.time()
        piece = await current_slicer().run(self._write_piece)
        holder.disconnect = disconnect
        holder.excuse(loop.time() - started_s)
        if not piece:
            raise StopAsyncIteration
        holder.hold(holder.held_bytes, holder.sent_bytes + len(piece))
        return piece

    def _write_piece(self) -> bytes:
        texts: list[str] = []
        length = 0
        for text in self._pieces:
            texts.append(text)
            length += len(text)
            if length >= PIECE_BYTES:
                break
        return "".join(texts).encode()

    async def aclose(self) -> None:
        self._pieces = iter(())
        self._holder.close()
