"""A watch as an async iterator that resumes after a lost connection.

Invariants:
1. Every event is delivered exactly once, in revision order. After a reconnect the watch resumes at the revision after
   the last one that it delivered, or raises WatchCompacted.
2. The fragments of a response are merged into one response.
"""

from __future__ import annotations

import asyncio
from types import TracebackType
from typing import Final, final

from etcdcore.client.caller import Caller
from etcdcore.client.errors import WatchCompacted
from etcdcore.errors import INTERNAL, UNAVAILABLE, NotSupportedForLearner
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.channel import Stream
from etcdcore.rpc.status import EtcdError

RESUME_PAUSE_S: Final = 0.05
_PATH: Final = "/etcdserverpb.Watch/Watch"
_CANCELED: Final = 1


@final
class Watch:
    """An async iterator of `WatchResponse`s. A response without events reports progress up to `header.revision`."""

    def __init__(self, caller: Caller, request: rpc_pb2.WatchCreateRequest, needs_leader: bool) -> None:
        self._caller: Final = caller
        self._request: Final = request
        self._needs_leader: Final = needs_leader
        self._stream: Stream | None = None
        self._connecting: Final = asyncio.Lock()
        """Held while the watch is being created, so that two tasks do not open two streams."""
        self._next_revision = request.start_revision
        self._switch_count = 0
        self._is_closed = False

    async def __aenter__(self) -> Watch:
        await self._connected()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def __aiter__(self) -> Watch:
        return self

    async def __anext__(self) -> rpc_pb2.WatchResponse:
        """Returns the next response. Raises WatchCompacted, or EtcdError if the server cancels the watch."""
        while not self._is_closed:
            stream = await self._connected()
            try:
                response = await self._receive(stream)
            except EtcdError as error:
                # Another task closed the watch, which ended the stream.
                if self._stream is None:
                    continue
                await self._prepare_retry(error)
                continue
            if response.canceled:
                self.close()
                raise cancel_error(response)
            if response.events:
                self._next_revision = response.events[-1].kv.mod_revision + 1
            elif response.header.revision >= self._next_revision:
                self._next_revision = response.header.revision + 1
            return response
        raise StopAsyncIteration

    async def request_progress(self) -> None:
        """Requests a progress notification. The server sends none while the watch is still catching up."""
        stream = await self._connected()
        await stream.send(rpc_pb2.WatchRequest(progress_request=rpc_pb2.WatchProgressRequest()).SerializeToString())

    def go_elsewhere(self) -> None:
        """Cancels the watch's gRPC stream, so that the watch resumes on another endpoint. Use it if a server lags."""
        if self._stream is not None:
            self._stream.cancel()

    def close(self) -> None:
        """Ends the iteration. Idempotent."""
        self._is_closed = True
        if self._stream is not None:
            self._stream.cancel()
            self._stream = None

    async def _connected(self) -> Stream:
        """Returns the watch's gRPC stream. If there is none, opens a stream and creates the watch on the server."""
        while self._stream is None:
            async with self._connecting:
                if self._is_closed:
                    raise EtcdError(_CANCELED, "the watch is closed")
                if self._stream is None:
                    try:
                        self._stream = await self._create()
                    except EtcdError as error:
                        await self._prepare_retry(error)
        return self._stream

    async def _create(self) -> Stream:
        self._switch_count = self._caller.switch_count
        stream = await self._caller.open_stream(_PATH, self._needs_leader)
        is_created = False
        try:
            await self._create_on(stream)
            is_created = True
        finally:
            if not is_created:
                stream.cancel()
        return stream

    async def _create_on(self, stream: Stream) -> None:
        request = rpc_pb2.WatchCreateRequest()
        request.CopyFrom(self._request)
        request.start_revision = self._next_revision
        await stream.send(rpc_pb2.WatchRequest(create_request=request).SerializeToString())
        created = decode_response(await stream.receive())
        if created.canceled:
            error = cancel_error(created)
            if await self._caller.renew_token_for(error):
                raise EtcdError(UNAVAILABLE, "retrying with a new auth token")
            raise error
        if not self._next_revision:
            self._next_revision = created.header.revision + 1

    async def _receive(self, stream: Stream) -> rpc_pb2.WatchResponse:
        response = decode_response(await stream.receive())
        while response.fragment:
            piece = decode_response(await stream.receive())
            response.events.extend(piece.events)
            response.header.CopyFrom(piece.header)
            response.fragment = piece.fragment
        return response

    async def _prepare_retry(self, error: EtcdError) -> None:
        """Prepares to reopen the watch after `error`, by renewing the auth token or by switching to another endpoint.

        Raises `error` if a retry cannot help.
        """
        if self._stream is not None:
            self._stream.cancel()
            self._stream = None
        if await self._caller.renew_token_for(error):
            return
        if error.code not in (UNAVAILABLE, INTERNAL) and not error.is_(NotSupportedForLearner):
            raise error
        self._caller.switch_once(self._switch_count)
        await asyncio.sleep(RESUME_PAUSE_S)


def decode_response(message: bytes | None) -> rpc_pb2.WatchResponse:
    """Parses a message of a watch stream. Raises EtcdError for None, which marks the end of the stream."""
    if message is None:
        raise EtcdError(UNAVAILABLE, "the server has ended the watch's stream")
    return rpc_pb2.WatchResponse.FromString(message)


def cancel_error(response: rpc_pb2.WatchResponse) -> EtcdError:
    """Returns the error for a response in which the server cancels or refuses the watch."""
    if response.compact_revision:
        return WatchCompacted(response.compact_revision)
    reason = response.cancel_reason
    if " desc = " in reason:
        # The reason is a gRPC error as Go prints it. Errors are identified by the description alone.
        reason = reason.partition(" desc = ")[2]
    return EtcdError(_CANCELED, reason or "the watch was canceled by the server")
