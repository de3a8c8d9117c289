"""A fake gRPC channel with scripted responses."""

from collections import deque
from collections.abc import Mapping

from etcdcore.rpc.channel import Channel, Stream
from etcdcore.rpc.status import EtcdError

Answer = bytes | EtcdError | None


class ScriptedStream(Stream):
    """Returns the scripted responses in order. None ends the stream."""

    def __init__(self, answers: list[Answer]) -> None:
        self._answers = deque(answers)
        self.sent: list[bytes] = []
        self.is_cancelled = False

    async def send(self, message: bytes) -> None:
        self.sent.append(message)

    async def receive(self) -> bytes | None:
        answer = self._answers.popleft()
        if isinstance(answer, EtcdError):
            raise answer
        return answer

    def end_input(self) -> None:
        """Does nothing."""

    def cancel(self) -> None:
        self.is_cancelled = True


class ScriptedChannel(Channel):
    """Returns the scripted unary responses and streams in order."""

    def __init__(self, answers: list[Answer] | None = None, streams: list[ScriptedStream] | None = None) -> None:
        self._answers = deque(answers or [])
        self._streams = deque(streams or [])
        self.calls: list[tuple[str, str]] = []
        """The path and the auth token of each call."""
        self.switch_count = 0

    async def unary(self, path: str, request: bytes, metadata: Mapping[str, str], timeout_s: float | None) -> bytes:
        self.calls.append((path.rpartition("/")[2], metadata.get("token", "")))
        answer = self._answers.popleft()
        if isinstance(answer, EtcdError):
            raise answer
        assert answer is not None
        return answer

    def stream(self, path: str, metadata: Mapping[str, str]) -> Stream:
        self.calls.append((path.rpartition("/")[2], metadata.get("token", "")))
        return self._streams.popleft()

    def try_another(self) -> None:
        self.switch_count += 1

    async def close(self) -> None:
        """Does nothing."""
