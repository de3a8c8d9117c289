"""Calls the gRPC services of a real member directly, without a transport."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final, TypeVar

from google.protobuf.message import Message

from etcdcore.api.services import Services, build_services
from etcdcore.api.settings import ApiSettings
from etcdcore.member.member import Member
from etcdcore.mvcc.engine import Engine
from etcdcore.rpc.calls import Call, CallListener, StreamMethod, UnaryMethod
from etcdcore.storage.file_ops import FileOps
from tests.unit.etcdcore.member.fakes import quick_config, running

AnswerMessage = TypeVar("AnswerMessage", bound=Message)


class Refused(Exception):
    """The call ended with a status other than OK."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(code, text)
        self.code: Final = code
        self.text: Final = text


class FakeCall(Call):
    """A call that records the messages and the final status that its service sends. `status` is None for OK."""

    def __init__(self, metadata: Mapping[str, str] | None = None) -> None:
        super().__init__({} if metadata is None else metadata, "test:1")
        self.sent: Final[list[bytes]] = []
        self.changed: Final = asyncio.Event()
        self.status: Refused | None = None

    def send(self, message: bytes) -> None:
        if not self.is_done:
            self.sent.append(message)
            self.changed.set()

    def reply(self, message: bytes) -> None:
        self.send(message)
        self.finish()

    def finish(self) -> None:
        self.is_done = True
        self.changed.set()

    def fail(self, code: int, text: str) -> None:
        if not self.is_done:
            self.status = Refused(code, text)
            self.finish()


class Stream:
    """The client side of a streaming call."""

    def __init__(self, call: FakeCall, listener: CallListener) -> None:
        self.call: Final = call
        self.listener: Final = listener
        self._taken = 0

    def write(self, message: Message) -> None:
        self.listener.message_received(message.SerializeToString())

    async def read(self, kind: type[AnswerMessage]) -> AnswerMessage:
        """Returns the next message. At the end of the stream it raises Refused, or EOFError if the status is OK."""
        async with asyncio.timeout(60):
            while self._taken == len(self.call.sent):
                if self.call.is_done:
                    raise self.call.status or EOFError()
                self.call.changed.clear()
                await self.call.changed.wait()
        self._taken += 1
        return kind.FromString(self.call.sent[self._taken - 1])

    async def is_silent(self, seconds: float = 0.05) -> bool:
        """Waits for `seconds`, then returns True if the stream is open and has no unread message."""
        await asyncio.sleep(seconds)
        return self._taken == len(self.call.sent) and not self.call.is_done

    def cancel(self) -> None:
        """Cancels the call, as a disconnecting client does."""
        self.call.is_done = True
        self.listener.call_cancelled()

    def set_writable(self, is_writable: bool) -> None:
        was_writable = self.call.is_writable
        self.call.is_writable = is_writable
        if is_writable and not was_writable:
            self.listener.writable()


class Client:
    """A client that calls gRPC handlers directly, by method path."""

    def __init__(self, services: Services) -> None:
        self.services: Final = services

    async def call(
        self,
        path: str,
        request: Message | bytes,
        kind: type[AnswerMessage],
        metadata: Mapping[str, str] | None = None,
    ) -> AnswerMessage:
        """Makes a unary call and returns the response. Raises Refused if the status is not OK."""
        method = self.services.table.methods[path]
        assert isinstance(method, UnaryMethod)
        call = FakeCall(metadata)
        method.call(request if isinstance(request, bytes) else request.SerializeToString(), call)
        async with asyncio.timeout(60):
            while not call.is_done:
                call.changed.clear()
                await call.changed.wait()
        if call.status is not None:
            raise call.status
        return kind.FromString(call.sent[0])

    def open(self, path: str, metadata: Mapping[str, str] | None = None) -> Stream:
        method = self.services.table.methods[path]
        assert isinstance(method, StreamMethod)
        call = FakeCall(metadata)
        call.listener = method.open(call)
        return Stream(call, call.listener)


@asynccontextmanager
async def serving(
    folder: Path,
    settings: ApiSettings | None = None,
    file_ops: FileOps | None = None,
    engine: Engine | None = None,
    **member_settings: float,
) -> AsyncIterator[Client]:
    """Runs a single member with its services, and yields a client."""
    config = quick_config(folder, **member_settings)
    async with running(config, file_ops, engine) as (member, _), client_of(member, settings) as client:
        yield client


@asynccontextmanager
async def client_of(member: Member, settings: ApiSettings | None = None) -> AsyncIterator[Client]:
    """Runs the services on a member that is already running, and yields a client."""
    async with asyncio.TaskGroup() as group:
        services = build_services(member, settings)
        task = group.create_task(services.serve())
        for _ in range(2):
            await asyncio.sleep(0)  # Lets the task group for async handlers start.
        yield Client(services)
        task.cancel()
