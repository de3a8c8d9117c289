"""Checks the server behind a new connection before the client's calls use that connection."""

import asyncio
import json
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final, TypeVar, final

from etcdcore.client.h2.dial import Endpoint
from etcdcore.client.watch import cancel_error, decode_response
from etcdcore.errors import (
    UNAVAILABLE,
    AuthNotEnabled,
    AuthRevisionOld,
    InvalidAuthToken,
    NoLeader,
    NotSupportedForLearner,
    PermissionDenied,
    UserNameEmpty,
    UserNotFound,
)
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.channel import Channel
from etcdcore.rpc.status import EtcdError

PAGE_TIMEOUT_S: Final = 1.0
PAGE_BYTES_MAX: Final = 16_384
PROGRESS_TIMEOUT_S: Final = 1.0
_WATCH_ID: Final = 7
_AUTH_ERRORS: Final = (InvalidAuthToken, UserNameEmpty, AuthRevisionOld, PermissionDenied)

_Answer = TypeVar("_Answer")


class EndpointCheck(ABC):
    """Decides whether a client may use a new connection, and receives the outcome of each attempt to connect."""

    @abstractmethod
    async def check(self, endpoint: str, probe: "Probe") -> None:
        """Examines a new connection through `probe`. Raises EtcdError, with the reason as its text, to reject it."""

    @abstractmethod
    def failed(self, endpoint: str, reason: str) -> None:
        """Called when the client cannot connect to the endpoint, or has rejected the server at every address."""

    @abstractmethod
    def passed(self, endpoint: str, is_chosen: bool) -> None:
        """Called when a new connection has passed `check`.

        Endpoints are dialed in parallel, so several connections may pass. `is_chosen` is True for the one that the
        client will use. The other connections are closed.
        """


@final
class Login:
    """The user name, password and auth token with which a client checks new connections.

    All checks share the token, because each login costs the server a bcrypt hash.
    """

    def __init__(self, user: str = "", password: str = "") -> None:
        self.user: Final = user
        self._password: Final = password
        self.token = ""

    async def renew(self, channel: Channel) -> None:
        """Logs in and stores the new auth token, which is empty if authentication is disabled. Raises EtcdError."""
        request = rpc_pb2.AuthenticateRequest(name=self.user, password=self._password).SerializeToString()
        try:
            answer = await channel.unary("/etcdserverpb.Auth/Authenticate", request, {"hasleader": "true"}, None)
        except EtcdError as error:
            if error.is_(AuthNotEnabled):
                self.token = ""
                return
            if error.text.startswith("etcdserver: authentication failed"):
                raise EtcdError(error.code, f"the login of user {self.user} failed: {error.text}") from error
            raise
        self.token = rpc_pb2.AuthenticateResponse.FromString(answer).token


@final
class Probe:
    """Lets an `EndpointCheck` query the server behind a new connection, before the client uses the connection.

    All methods raise EtcdError. If the server has no leader or is a learner, the error has etcd's own message.
    """

    def __init__(
        self,
        channel: Channel,
        login: Login,
        endpoint: Endpoint,
        open_stream: Callable[[], Awaitable[tuple[asyncio.StreamReader, asyncio.StreamWriter]]],
    ) -> None:
        """Creates a probe for the connection behind `channel`.

        `open_stream` opens a separate connection to the same address, for HTTP/1 requests.
        """
        self._channel: Final = channel
        self._login: Final = login
        self._endpoint: Final = endpoint
        self._open_stream: Final = open_stream

    async def version(self) -> str | None:
        """Returns the server's etcd version, or None if the server does not reveal the version to this user.

        Uses the Status RPC, or the /version page if the user may not call Status.
        """
        try:
            status = await self._as_user(self._status)
        except EtcdError as error:
            if not error.is_(PermissionDenied) and not error.is_(UserNotFound):
                raise
            # Some etcd releases, such as 3.6.4, allow Status only to root. The /version page needs no login, but
            # `--listen-client-http-urls` can move the page to another port.
            return await self._version_on_page()
        if status.isLearner:
            raise EtcdError(UNAVAILABLE, NotSupportedForLearner.text)
        if status.version and not status.leader:
            raise EtcdError(UNAVAILABLE, NoLeader.text)
        return status.version

    async def answers_progress(self, key: bytes) -> bool:
        """Returns whether the server answers watch progress requests. An etcd member does; etcd's gRPC proxy does not.

        The test opens a watch on `key`, so the user must be allowed to read that key.
        """
        return await self._as_user(lambda: self._watch_progress(key))

    async def _as_user(self, ask: Callable[[], Awaitable[_Answer]]) -> _Answer:
        """Makes the request `ask`. If the server reports an auth error, logs in and repeats the request once."""
        try:
            return await ask()
        except EtcdError as error:
            if not any(error.is_(kind) for kind in _AUTH_ERRORS):
                raise
            if not self._login.user:
                if error.is_(UserNameEmpty):
                    raise EtcdError(error.code, f"it requires a login, and no user is given: {error.text}") from error
                raise
        await self._login.renew(self._channel)
        return await ask()

    def _metadata(self) -> dict[str, str]:
        token = self._login.token
        return {"hasleader": "true", "token": token} if token else {"hasleader": "true"}

    async def _status(self) -> rpc_pb2.StatusResponse:
        answer = await self._channel.unary("/etcdserverpb.Maintenance/Status", b"", self._metadata(), None)
        return rpc_pb2.StatusResponse.FromString(answer)

    async def _watch_progress(self, key: bytes) -> bool:
        stream = self._channel.stream("/etcdserverpb.Watch/Watch", self._metadata())
        try:
            create = rpc_pb2.WatchCreateRequest(key=key, watch_id=_WATCH_ID)
            await stream.send(rpc_pb2.WatchRequest(create_request=create).SerializeToString())
            created = decode_response(await stream.receive())
            if created.canceled:
                raise cancel_error(created)
            # etcd's proxy ignores the watch id that a client chooses. A server that uses the id is thus a member and
            # passes without the timed test below, which could mistake a slow member for a proxy.
            if created.watch_id == _WATCH_ID:
                return True
            await stream.send(rpc_pb2.WatchRequest(progress_request=rpc_pb2.WatchProgressRequest()).SerializeToString())
            async with asyncio.timeout(PROGRESS_TIMEOUT_S):
                while decode_response(await stream.receive()).events:
                    pass
            return True
        except TimeoutError:
            return False
        finally:
            stream.cancel()

    async def _version_on_page(self) -> str | None:
        page = b""
        # A port without the page closes the connection or answers something else; both mean "not shown".
        with suppress(OSError):
            async with asyncio.timeout(PAGE_TIMEOUT_S):
                reader, writer = await self._open_stream()
                try:
                    writer.write(f"GET /version HTTP/1.0\r\nHost: {self._endpoint.authority}\r\n\r\n".encode())
                    while len(page) < PAGE_BYTES_MAX and (piece := await reader.read(PAGE_BYTES_MAX)):
                        page += piece
                finally:
                    writer.transport.abort()
        try:
            version = json.loads(page.partition(b"\r\n\r\n")[2])["etcdserver"]
        except (ValueError, LookupError, TypeError, RecursionError):
            return None
        return version if isinstance(version, str) else None
