"""Makes a client's gRPC calls, with the retries and auth token renewal of etcd's Go client (clientv3).

- A read is retried while no server is available.
- A write is retried only if no server can have received the write.
- A call that a Raft learner refuses is retried on other endpoints.
- After a timeout the client switches endpoints, because a server with a hung disk can still answer pings.
- Streaming calls are not retried. Only the code that uses a stream knows where to resume.

Source: etcd client/v3/retry.go, retry_interceptor.go.
"""

import asyncio
from typing import Final, TypeVar, final

from google.protobuf.message import Message

from etcdcore.errors import (
    CANCELED,
    DEADLINE_EXCEEDED,
    UNAVAILABLE,
    AuthNotEnabled,
    AuthRevisionOld,
    InvalidAuthToken,
    NotSupportedForLearner,
    UserNameEmpty,
)
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.channel import Channel, Stream
from etcdcore.rpc.status import EtcdError

ATTEMPTS_MAX: Final = 100
LEARNER_ATTEMPTS_MAX: Final = 8
"""The maximum number of attempts for a call that Raft learners refuse. Each attempt goes to the next endpoint.

Few clusters have more members than this. The limit is low so that the call fails soon if every endpoint is a learner.
"""
RETRY_PAUSE_S: Final = 0.025
_AUTHENTICATE: Final = "/etcdserverpb.Auth/Authenticate"
_TOKEN_ERRORS: Final = (InvalidAuthToken, UserNameEmpty, AuthRevisionOld)

Response = TypeVar("Response", bound=Message)


@final
class Caller:
    """Sends gRPC calls through a channel and retries them where that is safe. Logs in first if `user` is given."""

    def __init__(self, channel: Channel, user: str = "", password: str = "", timeout_s: float | None = None) -> None:
        self._channel: Final = channel
        self._user: Final = user
        self._password: Final = password
        self._timeout_s: Final = timeout_s
        self._token = ""
        self.switch_count = 0
        """How many times the client has switched to another endpoint."""

    async def read(self, path: str, request: Message, kind: type[Response], timeout_s: float | None = None) -> Response:
        """Makes a read-only call, which is retried while the server is unavailable."""
        return kind.FromString(await self._call(path, request.SerializeToString(), timeout_s, True))

    async def write(
        self, path: str, request: Message, kind: type[Response], timeout_s: float | None = None
    ) -> Response:
        """Makes a mutating call. The call is retried only if it is certain that no server has received it."""
        return kind.FromString(await self._call(path, request.SerializeToString(), timeout_s, False))

    async def write_encoded(self, path: str, request: bytes, timeout_s: float) -> bytes:
        """Like `write`, but takes and returns serialized messages."""
        return await self._call(path, request, timeout_s, False)

    async def open_stream(self, path: str, needs_leader: bool = False) -> Stream:
        """Opens a streaming call with the user's auth token.

        With `needs_leader`, the server fails the call if the server has no Raft leader.
        """
        if self._user and not self._token:
            await self._log_in()
        metadata = self._metadata()
        if needs_leader:
            metadata["hasleader"] = "true"
        return self._channel.stream(path, metadata)

    def try_another(self) -> None:
        self.switch_count += 1
        self._channel.try_another()

    def switch_once(self, switch_count: int) -> None:
        """Switches to another endpoint after a failed call. Calls that fail together cause only one switch.

        Pass the value that `self.switch_count` had when the failed call began.
        """
        # With two endpoints, a second switch would lead back to the endpoint that failed.
        if self.switch_count == switch_count:
            self.try_another()

    async def renew_token_for(self, error: EtcdError) -> bool:
        """If `error` reports a missing, invalid or outdated auth token, renews the token. Returns whether it did so."""
        if not self._is_token_error(error):
            return False
        await self.renew_token()
        return True

    async def renew_token(self) -> None:
        request = rpc_pb2.AuthenticateRequest(name=self._user, password=self._password)
        answer = await self._channel.unary(_AUTHENTICATE, request.SerializeToString(), {}, self._timeout_s)
        self._token = rpc_pb2.AuthenticateResponse.FromString(answer).token

    async def close(self) -> None:
        await self._channel.close()

    def _metadata(self) -> dict[str, str]:
        return {"token": self._token} if self._token else {}

    async def _call(self, path: str, encoded: bytes, timeout_s: float | None, is_repeatable: bool) -> bytes:
        limit_s = self._timeout_s if timeout_s is None else timeout_s
        began_s = asyncio.get_running_loop().time()
        switch_count = self.switch_count
        try:
            async with asyncio.timeout(limit_s):
                return await self._repeat(path, encoded, limit_s, is_repeatable)
        except TimeoutError as error:
            self.switch_once(switch_count)
            raise EtcdError(DEADLINE_EXCEEDED, "context deadline exceeded") from error
        except EtcdError as error:
            is_over = limit_s is not None and asyncio.get_running_loop().time() >= began_s + limit_s
            if is_over:
                self.switch_once(switch_count)
            if error.code != CANCELED or not is_over:
                raise
            # The server enforces the deadline too, and its stream reset may arrive before our own timer fires.
            raise EtcdError(DEADLINE_EXCEEDED, "context deadline exceeded") from error

    async def _repeat(self, path: str, request: bytes, timeout_s: float | None, is_repeatable: bool) -> bytes:
        has_new_token = False
        needs_login = bool(self._user) and not self._token
        attempt_count = 0
        while True:
            switch_count = self.switch_count
            try:
                if needs_login:
                    await self._log_in()
                    needs_login = False
                return await self._channel.unary(path, request, self._metadata(), timeout_s)
            except EtcdError as error:
                if not has_new_token and self._is_token_error(error):
                    has_new_token = needs_login = True
                    continue
                attempt_count += 1
                # A login that failed has not sent the request.
                may_repeat = error.code == UNAVAILABLE and (is_repeatable or needs_login or not error.was_sent)
                attempts_max = ATTEMPTS_MAX
                if error.is_(NotSupportedForLearner):
                    may_repeat, attempts_max = True, LEARNER_ATTEMPTS_MAX
                if not may_repeat or attempt_count >= attempts_max:
                    raise
            self.switch_once(switch_count)
            await asyncio.sleep(RETRY_PAUSE_S)

    def _is_token_error(self, error: EtcdError) -> bool:
        return bool(self._user) and any(error.is_(kind) for kind in _TOKEN_ERRORS)

    async def _log_in(self) -> None:
        """Obtains an auth token. If the server has authentication disabled, the client continues without a token."""
        try:
            await self.renew_token()
        except EtcdError as error:
            if not error.is_(AuthNotEnabled):
                raise
            self._token = ""
