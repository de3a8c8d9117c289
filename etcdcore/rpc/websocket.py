"""Adapts a websocket so that the HTTP handler can serve it as one streaming POST request.

- Each frame from the client becomes a chunk of the request body.
- Each line of the response body becomes a frame. The HTTP status is not sent.
- Browsers cannot set headers on a websocket, so the auth token may be sent as the subprotocol `Bearer, <token>` or in
  the cookie `token`.

etcd's gateway does the same through github.com/tmc/grpc-websocket-proxy. One difference: when the response ends, this
module sends a close frame, whereas etcd drops the connection.
"""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Final

from aiohttp import WSMsgType, web

from etcdcore.rpc.http import HttpHandler, HttpRequest

MESSAGE_BYTES_MAX: Final = 8 << 20
"""The size limit of one websocket message. The HTTP handler has its own, smaller limit on the size of a request."""
FRAMES_MAX: Final = 16
"""Reading from the socket pauses when this many frames wait for the handler."""
CLOSE_TIMEOUT_S: Final = 1.0
_BEARER: Final = "Bearer"


def is_upgrade(request: web.BaseRequest) -> bool:
    return request.headers.get("Upgrade", "").lower() == "websocket"


async def serve_websocket(request: web.BaseRequest, as_http: HttpRequest, handler: HttpHandler) -> web.StreamResponse:
    """Serves a websocket until the client closes it or the handler's response ends."""
    is_bearer = request.headers.get("Sec-WebSocket-Protocol", "").startswith(_BEARER)
    socket = web.WebSocketResponse(
        protocols=(_BEARER,) if is_bearer else (), max_msg_size=MESSAGE_BYTES_MAX, timeout=CLOSE_TIMEOUT_S
    )
    await socket.prepare(request)
    frames: asyncio.Queue[bytes] = asyncio.Queue(FRAMES_MAX)
    headers = {name: value for name, value in as_http.headers.items() if name in ("origin", "referer", "host")}
    token = _token_of(request)
    if token:
        headers["authorization"] = token
    streaming_request = replace(as_http, method="POST", headers=headers, body=_bodies(frames))
    async with asyncio.TaskGroup() as group:
        answering = group.create_task(_answer(socket, streaming_request, handler), name="websocket_answer")
        reading = group.create_task(_read(socket, frames), name="websocket_read")
        await asyncio.wait((answering, reading), return_when=asyncio.FIRST_COMPLETED)
        answering.cancel()
        reading.cancel()
    await socket.close()
    return socket


async def _read(socket: web.WebSocketResponse, frames: asyncio.Queue[bytes]) -> None:
    """Puts the client's websocket frames into `frames` until the client closes the websocket."""
    async for message in socket:
        if message.type is WSMsgType.TEXT:
            await frames.put(message.data.encode() + b"\n")
        elif message.type is WSMsgType.BINARY:
            await frames.put(message.data + b"\n")


async def _bodies(frames: asyncio.Queue[bytes]) -> AsyncIterator[bytes]:
    while True:
        yield await frames.get()


async def _answer(socket: web.WebSocketResponse, request: HttpRequest, handler: HttpHandler) -> None:
    response = await handler.handle(request)
    body = response.body
    try:
        if isinstance(body, bytes):
            await _send_lines(socket, body)
            return
        line: list[bytes] = []
        async for piece in body:
            line.append(piece)
            if piece.endswith(b"\n"):
                await _send_lines(socket, b"".join(line))
                line.clear()
        await _send_lines(socket, b"".join(line))
    except ConnectionError:
        return  # The client is gone, which `_read` notices too.
    finally:
        close = getattr(body, "aclose", None)
        if close is not None:
            await close()


async def _send_lines(socket: web.WebSocketResponse, piece: bytes) -> None:
    for line in piece.splitlines():
        if line:
            await socket.send_str(line.decode("utf-8", "replace"))


def _token_of(request: web.BaseRequest) -> str:
    cookie = request.cookies.get("token")
    if cookie is not None:
        return f"{_BEARER} {cookie}"
    _, found, token = request.headers.get("Sec-WebSocket-Protocol", "").partition(f"{_BEARER},")
    return f"{_BEARER} {token.strip()}" if found else ""
