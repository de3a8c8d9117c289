"""A gRPC test service with one method for each behaviour that a transport must support."""

from __future__ import annotations

import asyncio
import json
from typing import Final, final

from etcdcore.rpc.calls import Call, CallListener, MethodTable, StreamMethod, UnaryMethod

SERVICE: Final = "/test.Echo/"


@final
class Echo(UnaryMethod):
    def call(self, request: bytes, call: Call) -> None:
        call.reply(request)


@final
class EchoLater(UnaryMethod):
    """Echoes the request in a later event-loop iteration."""

    def call(self, request: bytes, call: Call) -> None:
        asyncio.get_running_loop().call_later(0.01, call.reply, request)


@final
class Fail(UnaryMethod):
    """Fails with the status in the request, which has the form `code text`."""

    def call(self, request: bytes, call: Call) -> None:
        code, _, text = request.decode().partition(" ")
        call.fail(int(code), text)


@final
class Raise(UnaryMethod):
    def call(self, request: bytes, call: Call) -> None:
        raise ValueError("a bug of the service")


@final
class Large(UnaryMethod):
    """Replies with as many bytes as the request specifies."""

    def call(self, request: bytes, call: Call) -> None:
        call.reply(bytes(int(request)))


@final
class Describe(UnaryMethod):
    """Replies with the call's metadata, peer address and certificate name as JSON."""

    def call(self, request: bytes, call: Call) -> None:
        description = {"metadata": dict(call.metadata), "peer": call.peer, "common_name": call.common_name}
        call.reply(json.dumps(description).encode())


@final
class Tally:
    """Counts cancelled calls and sent messages across all methods."""

    def __init__(self) -> None:
        self.cancelled_count = 0
        self.sent_count = 0


@final
class CountCancelled(UnaryMethod):
    def __init__(self, path: str, tally: Tally) -> None:
        super().__init__(path)
        self._tally = tally

    def call(self, request: bytes, call: Call) -> None:
        call.reply(b"%d" % self._tally.cancelled_count)


@final
class Silent(UnaryMethod):
    """Never replies, and counts the calls that are cancelled."""

    def __init__(self, path: str, tally: Tally) -> None:
        super().__init__(path)
        self._tally = tally

    def call(self, request: bytes, call: Call) -> None:
        call.listener = SilentListener(self._tally)


@final
class SilentListener(CallListener):
    def __init__(self, tally: Tally) -> None:
        self._tally = tally

    def message_received(self, message: bytes) -> None:
        """Ignores the message."""

    def input_ended(self) -> None:
        """Keeps the call open."""

    def call_cancelled(self) -> None:
        self._tally.cancelled_count += 1

    def writable(self) -> None:
        raise AssertionError("nothing was sent")


@final
class SilentStream(StreamMethod):
    def __init__(self, path: str, tally: Tally) -> None:
        super().__init__(path)
        self._tally = tally

    def open(self, call: Call) -> CallListener:
        return SilentListener(self._tally)


@final
class EchoStream(StreamMethod):
    """Echoes every message, and finishes when the client does."""

    def open(self, call: Call) -> CallListener:
        return _EchoStreamListener(call)


@final
class _EchoStreamListener(CallListener):
    def __init__(self, call: Call) -> None:
        self._call = call

    def message_received(self, message: bytes) -> None:
        if message == b"fail":
            self._call.fail(9, "as asked")
        else:
            self._call.send(message)

    def input_ended(self) -> None:
        self._call.finish()

    def call_cancelled(self) -> None:
        """Does nothing, because the listener holds no state."""

    def writable(self) -> None:
        """Does nothing. The transport must itself limit a client that sends without reading."""


@final
class Collect(StreamMethod):
    """Replies with the concatenation of all messages once the client has finished."""

    def open(self, call: Call) -> CallListener:
        return _CollectListener(call)


@final
class _CollectListener(CallListener):
    def __init__(self, call: Call) -> None:
        self._call = call
        self._pieces: list[bytes] = []

    def message_received(self, message: bytes) -> None:
        self._pieces.append(message)

    def input_ended(self) -> None:
        self._call.reply(b"".join(self._pieces))

    def call_cancelled(self) -> None:
        self._pieces.clear()

    def writable(self) -> None:
        """Does nothing, because the single reply never waits for flow control."""


@final
class Flood(StreamMethod):
    """Streams numbered messages as fast as the client reads them. The request has the form `count size`."""

    def __init__(self, path: str, tally: Tally) -> None:
        super().__init__(path)
        self._tally = tally

    def open(self, call: Call) -> CallListener:
        return _FloodListener(call, self._tally)


@final
class _FloodListener(CallListener):
    def __init__(self, call: Call, tally: Tally) -> None:
        self._call = call
        self._tally = tally
        self._next = 0
        self._count = 0
        self._padding = b""

    def message_received(self, message: bytes) -> None:
        count, size = message.split()
        self._count, self._padding = int(count), bytes(int(size))

    def input_ended(self) -> None:
        self.writable()

    def call_cancelled(self) -> None:
        self._tally.cancelled_count += 1

    def writable(self) -> None:
        while self._call.is_writable and self._next < self._count:
            self._call.send(b"%08d" % self._next + self._padding)
            self._next += 1
            self._tally.sent_count += 1
        if self._next == self._count and not self._call.is_done:
            self._call.finish()


@final
class CountSent(UnaryMethod):
    def __init__(self, path: str, tally: Tally) -> None:
        super().__init__(path)
        self._tally = tally

    def call(self, request: bytes, call: Call) -> None:
        call.reply(b"%d" % self._tally.sent_count)


def echo_table() -> MethodTable:
    """Returns a table with all methods of the service."""
    table, tally = MethodTable(), Tally()
    for method in (Echo, EchoLater, Fail, Raise, Large, Describe):
        table.add(method(f"{SERVICE}{method.__name__}"))
    table.add(Silent(f"{SERVICE}Silent", tally))
    table.add(CountCancelled(f"{SERVICE}CountCancelled", tally))
    table.add(CountSent(f"{SERVICE}CountSent", tally))
    table.add(SilentStream(f"{SERVICE}SilentStream", tally))
    table.add(EchoStream(f"{SERVICE}EchoStream"))
    table.add(Collect(f"{SERVICE}Collect"))
    table.add(Flood(f"{SERVICE}Flood", tally))
    return table
