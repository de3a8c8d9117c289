"""Serves the JSON gateway: converts a POST below /v3/ into a call of the gRPC method table.

A unary call takes one JSON object and returns one. A stream takes a sequence of objects and returns one line
`{"result":{...}}` for each message. An error is `{"code":5,"message":"..."}` with grpc-gateway's HTTP status. If a
stream has already begun, its error is a last line `{"error":{...}}`. As in etcd, invalid JSON on a duplex stream ends
the input but not the responses.

Source: docs/etcd-api.md#gateway, grpc-gateway v2 runtime (handler, errors, context), as etcd 3.6 sets it up.
"""

import asyncio
import re
from collections.abc import AsyncIterator, Mapping
from typing import Final, final

from etcdcore.errors import (
    DEADLINE_EXCEEDED,
    INTERNAL,
    INVALID_ARGUMENT,
    NOT_FOUND,
    OK,
    RESOURCE_EXHAUSTED,
    UNAUTHENTICATED,
    UNIMPLEMENTED,
)
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.calls import CallListener, MethodTable, StreamMethod, UnaryMethod
from etcdcore.rpc.http import HttpRequest, HttpResponse
from etcdcore.rpc.refusals import unknown_path_text
from etcdcore.rpc.response_memory import Holder, ResponseMemory
from etcdcore.web.gateway.call import GatewayCall
from etcdcore.web.gateway.json_body import JsonBody, holder_of_task, is_small, write_small
from etcdcore.web.gateway.json_read import JsonError, read_message
from etcdcore.web.gateway.json_split import JsonSplitter
from etcdcore.web.gateway.json_write import quote
from etcdcore.web.gateway.routes import ROUTES, Route

_log = get_logger()

HTTP_STATUS: Final[Mapping[int, int]] = {
    0: 200,
    1: 499,
    2: 500,
    3: 400,
    4: 504,
    5: 404,
    6: 409,
    7: 403,
    8: 429,
    9: 400,
    10: 409,
    11: 400,
    12: 501,
    13: 500,
    14: 503,
    15: 500,
    16: 401,
}
"""The HTTP status for each of gRPC's codes. Source: grpc-gateway HTTPStatusFromCode."""

_JSON: Final = "application/json"
_OK_HEADERS: Final = {"Content-Type": _JSON, "Grpc-Metadata-Content-Type": "application/grpc"}
_METADATA_PREFIX: Final = "grpc-metadata-"
_TIMEOUT: Final = re.compile(r"(\d{1,18})([HMSmun])")
_TIMEOUT_UNITS_S: Final = {"H": 3600.0, "M": 60.0, "S": 1.0, "m": 1e-3, "u": 1e-6, "n": 1e-9}
_TIMEOUT_MIN_S: Final = 1e-6
"""A request whose timeout is shorter than this fails as expired before its body is read."""
_TIMEOUT_MAX_S: Final = 1e9
"""Longer timeouts are clamped to this, about 30 years, so that they overflow no clock."""


def error_response(code: int, text: str) -> HttpResponse:
    headers = {"Content-Type": _JSON}
    if code == UNAUTHENTICATED:
        headers["WWW-Authenticate"] = text
    return HttpResponse(HTTP_STATUS.get(code, 500), headers, _error_body(code, text).encode())


def _error_body(code: int, text: str) -> str:
    parts = []
    if code:
        parts.append(f'"code":{code}')
    if text:
        parts.append(f'"message":{quote(text)}')
    return "{" + ",".join(parts) + "}"


class _Refused(Exception):
    """An error that ends a request before it reaches a service."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code: Final = code
        self.text: Final = text


@final
class Gateway:
    """etcd's JSON gateway: handles the HTTP requests below /v3/ by calling the gRPC methods.

    `message_bytes_max` limits one protobuf message, as for gRPC. The message's JSON may be twice as long, to allow for
    base64 and field names.
    """

    def __init__(self, table: MethodTable, tasks: asyncio.TaskGroup, message_bytes_max: int) -> None:
        self._table: Final = table
        self._tasks: Final = tasks
        self._message_bytes_max: Final = message_bytes_max
        self._json_bytes_max: Final = 2 * message_bytes_max

    async def handle(self, request: HttpRequest) -> HttpResponse:
        route = ROUTES.get(request.path)
        if route is None:
            return error_response(NOT_FOUND, "Not Found")
        if _method_of(request) != "POST":
            return error_response(UNIMPLEMENTED, "Method Not Allowed")
        try:
            timeout_s = _timeout_s(request.headers.get("grpc-timeout", ""))
            if route.is_stream:
                return await self._stream(route, request, timeout_s)
            return await self._unary(route, request, timeout_s)
        except _Refused as refused:
            return error_response(refused.code, refused.text)

    # Unary calls.

    async def _unary(self, route: Route, request: HttpRequest, timeout_s: float | None) -> HttpResponse:
        message = await self._read_one(route, request)
        method = self._table.unary.get(route.method)
        if method is None:
            return error_response(UNIMPLEMENTED, unknown_path_text(self._table, route.method))
        call = self._open_call(route, request)
        try:
            async with asyncio.timeout(timeout_s):
                _guard_call(method, message, call)
                answer = await call.next_message()
        except TimeoutError:
            call.cancel(DEADLINE_EXCEEDED, "context deadline exceeded")
            answer = None
        finally:
            call.cancel()
        if answer is None:
            return error_response(call.code, call.text)
        if is_small(answer):
            return HttpResponse(200, _OK_HEADERS, write_small(route.response, answer))
        return HttpResponse(200, _OK_HEADERS, JsonBody(route.response, answer, self._table.memory))

    async def _read_one(self, route: Route, request: HttpRequest) -> bytes:
        """Reads the single JSON message in a request's body and returns it as protobuf bytes. Raises _Refused.

        For a server-streaming method, reading stops after the first JSON object instead of at the end of the body. A
        websocket client keeps the body open while it receives responses, so waiting for the end would hang.
        """
        body = bytearray()
        splitter = JsonSplitter(self._json_bytes_max)
        async for piece in request.body:
            body += piece
            if len(body) > self._json_bytes_max:
                raise self._too_large(len(body))
            if route.is_stream and (splitter.receive_bytes(piece) or splitter.failure is not None):
                break
        return self._encode(route, bytes(body))

    def _encode(self, route: Route, data: bytes) -> bytes:
        message = route.request()
        try:
            read_message(data, message)
        except JsonError as error:
            raise _Refused(INVALID_ARGUMENT, str(error)) from error
        encoded = message.SerializeToString()
        if len(encoded) > self._message_bytes_max:
            raise self._too_large(len(encoded))
        self._table.received_bytes += len(encoded)
        method = self._table.streams.get(route.method)
        if method is not None:
            method.received_count += 1
        return encoded

    def _too_large(self, size: int) -> _Refused:
        text = f"grpc: received message larger than max ({size} vs. {self._message_bytes_max})"
        return _Refused(RESOURCE_EXHAUSTED, text)

    def _open_call(self, route: Route, request: HttpRequest) -> GatewayCall:
        return GatewayCall(self._table, route.method, _metadata_of(request.headers), request.peer)

    # Streams.

    async def _stream(self, route: Route, request: HttpRequest, timeout_s: float | None) -> HttpResponse:
        first = b"" if route.is_duplex else await self._read_one(route, request)
        method = self._table.streams.get(route.method)
        if method is None:
            return error_response(UNIMPLEMENTED, unknown_path_text(self._table, route.method))
        call = self._open_call(route, request)
        lines = _Lines(route, call, timeout_s, self._table.memory)
        is_streaming = False
        try:
            listener = _guard_open(method, call)
            if listener is not None:
                if route.is_duplex:
                    lines.reader = self._tasks.create_task(
                        self._serve_input(route, request, call, listener), name="gateway_input"
                    )
                else:
                    _guard_listener(route, call, listener, first)
                    if not call.is_done:
                        _guard_listener(route, call, listener, None)
            # The HTTP status depends on whether a message or an error comes first.
            if await lines.wait_first():
                is_streaming = True
                return HttpResponse(200, _OK_HEADERS, lines)
            if call.code == OK:
                return HttpResponse(200)
            line = _error_line(call).encode()
            return HttpResponse(HTTP_STATUS.get(call.code, 500), {"Content-Type": _JSON}, line)
        finally:
            if not is_streaming:
                await lines.aclose()

    async def _serve_input(self, route: Route, request: HttpRequest, call: GatewayCall, listener: CallListener) -> None:
        """Passes each JSON message in the body of a bidirectional streaming request to the gRPC service.

        Errors are logged and not raised, so that they cannot affect other requests.
        """
        splitter = JsonSplitter(self._json_bytes_max)
        try:
            async for piece in request.body:
                for data in splitter.receive_bytes(piece):
                    message = self._encode(route, data)
                    await call.wait_writable()
                    if call.is_done:
                        return
                    _guard_listener(route, call, listener, message)
                if splitter.failure is not None:
                    raise splitter.failure
        except (JsonError, _Refused) as error:
            _log.debug("gateway_input_refused", path=request.path, peer=request.peer, error=str(error))
        except asyncio.CancelledError:
            call.cancel()
            raise
        except Exception as error:  # An escaping error would cancel the server's whole task group.
            _log.info("gateway_input_failed", path=request.path, peer=request.peer, error=repr(error))
            call.cancel()
            return
        if not call.is_done:
            _guard_listener(route, call, listener, None)


@final
class _Lines(AsyncIterator[bytes]):
    """The HTTP response body of a streaming call, with one JSON line for each message.

    When the client disconnects, the HTTP server closes this iterator, which cancels the gRPC call.
    """

    def __init__(self, route: Route, call: GatewayCall, timeout_s: float | None, memory: ResponseMemory) -> None:
        self._memory: Final = memory
        self._holder: Holder | None = None
        """The memory reservation for a large JSON line that the client has not read yet. None if there is no such line.
        """
        self._route: Final = route
        self._call: Final = call
        self._deadline_s: Final = None if timeout_s is None else asyncio.get_running_loop().time() + timeout_s
        self._first: bytes | None = None
        self._is_ended = False
        self.reader: asyncio.Task[None] | None = None

    async def wait_first(self) -> bool:
        """Waits for the first message. Returns False if the call ended without one."""
        self._first = await self._next()
        return self._first is not None

    async def __anext__(self) -> bytes:
        self._release()
        answer, self._first = self._first, None
        if answer is None and not self._is_ended:
            answer = await self._next()
        if answer is not None:
            return await self._write_line(answer)
        await self.aclose()
        if self._is_ended or self._call.code == OK:
            raise StopAsyncIteration
        self._is_ended = True
        return _error_line(self._call).encode()

    async def _write_line(self, answer: bytes) -> bytes:
        """Converts a response message to its JSON line.

        A large message is converted in steps, so that the event loop is not blocked. The line is still sent as a whole.
        """
        if is_small(answer):
            return b'{"result":%b}\n' % write_small(self._route.response, answer)
        body = JsonBody(self._route.response, answer, self._memory)
        try:
            line = b"".join([b'{"result":', *[piece async for piece in body], b"}\n"])
        finally:
            await body.aclose()
        self._holder = holder_of_task(self._memory)
        self._holder.hold(len(line))
        return line

    def _release(self) -> None:
        if self._holder is not None:
            self._holder.close()
            self._holder = None

    async def _next(self) -> bytes | None:
        try:
            async with asyncio.timeout_at(self._deadline_s):
                return await self._call.next_message()
        except TimeoutError:
            self._call.cancel(DEADLINE_EXCEEDED, "context deadline exceeded")
            return None

    async def aclose(self) -> None:
        self._release()
        self._call.cancel()
        if self.reader is not None:
            self.reader.cancel()


def _error_line(call: GatewayCall) -> str:
    return f'{{"error":{_error_body(call.code, call.text)}}}\n'


def _guard_call(method: UnaryMethod, message: bytes, call: GatewayCall) -> None:
    try:
        method.call(message, call)
    except Exception:  # A handler's bug fails only its own call (rpc.calls, invariant 2).
        _log.exception("call_failed", path=method.path, peer=call.peer)
        call.fail(INTERNAL, "internal error")


def _guard_open(method: StreamMethod, call: GatewayCall) -> CallListener | None:
    try:
        call.listener = method.open(call)
    except Exception:  # A handler's bug fails only its own call (rpc.calls, invariant 2).
        _log.exception("call_failed", path=method.path, peer=call.peer)
        call.fail(INTERNAL, "internal error")
    return call.listener


def _guard_listener(route: Route, call: GatewayCall, listener: CallListener, message: bytes | None) -> None:
    """Passes a request message to the service, or the end of the input if `message` is None."""
    try:
        if message is None:
            listener.input_ended()
        else:
            listener.message_received(message)
    except Exception:  # A handler's bug fails only its own call (rpc.calls, invariant 2).
        _log.exception("call_failed", path=route.method, peer=call.peer)
        call.cancel(INTERNAL, "internal error")


def _method_of(request: HttpRequest) -> str:
    """Returns the HTTP method. As in grpc-gateway, a form POST may replace it with X-HTTP-Method-Override."""
    override = request.headers.get("x-http-method-override", "")
    content_type = request.headers.get("content-type", "")
    if override and request.method == "POST" and content_type == "application/x-www-form-urlencoded":
        return override.upper()
    return request.method


def _timeout_s(text: str) -> float | None:
    if not text:
        return None
    match = _TIMEOUT.fullmatch(text)
    if match is None:
        raise _Refused(INVALID_ARGUMENT, f"invalid grpc-timeout: {text}")
    timeout_s = int(match.group(1)) * _TIMEOUT_UNITS_S[match.group(2)]
    if timeout_s < _TIMEOUT_MIN_S:
        raise _Refused(DEADLINE_EXCEEDED, "context deadline exceeded")
    return min(timeout_s, _TIMEOUT_MAX_S)


def _metadata_of(headers: Mapping[str, str]) -> dict[str, str]:
    metadata = {
        name[len(_METADATA_PREFIX) :]: value for name, value in headers.items() if name.startswith(_METADATA_PREFIX)
    }
    if "authorization" in headers:
        metadata["authorization"] = headers["authorization"]
    return metadata
