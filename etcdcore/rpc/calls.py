"""The interface between services and transports (the gRPC servers, the JSON gateway and the in-process channel).

A message is serialized protobuf without gRPC's five-byte prefix. A service may decode it with the generated classes or
by hand. Transports and services call each other directly on one event loop; a unary call needs no task or future.

Invariants:
1. A call ends exactly once, which sets `Call.is_done`. The service ends it with `reply`, `finish` or `fail`, or the
   transport cancels it and notifies the service. Later responses are silently dropped, so a service may safely answer a
   client that has disconnected.
2. No method blocks, and no client input may make a service raise an exception. Such an exception is a bug: the
   transport logs it and answers INTERNAL.
3. The messages of one call are delivered in order, in both directions.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import Final, final

from mypy_extensions import mypyc_attr

from etcdcore.errors import CoreError
from etcdcore.rpc.response_memory import ResponseMemory
from etcdcore.statistics import HANDLING_BOUNDS_S, Histogram


@mypyc_attr(allow_interpreted_subclasses=True)
class CallListener(ABC):
    """Receives the events of one call on behalf of a service. The transport calls its methods, which must not raise."""

    __slots__ = ()

    @abstractmethod
    def message_received(self, message: bytes) -> None:
        """Handles the next request message of a streaming call."""

    @abstractmethod
    def input_ended(self) -> None:
        """Called when the client has finished sending. It may still be reading responses."""

    @abstractmethod
    def call_cancelled(self) -> None:
        """Called when the client has gone or the deadline has passed. Nothing more can be sent."""

    @abstractmethod
    def writable(self) -> None:
        """Called when `Call.is_writable` becomes true again."""


@mypyc_attr(allow_interpreted_subclasses=True)
class Call(ABC):
    """One RPC in progress. The transport creates it, and the service responds through it."""

    __slots__ = ("common_name", "is_done", "is_writable", "listener", "metadata", "peer")

    def __init__(self, metadata: Mapping[str, str], peer: str, common_name: str = "") -> None:
        self.metadata: Final = metadata
        """The request headers by lower-case name. If a header is repeated, the first value is kept.

        The values of `-bin` headers are still in base64.
        """
        self.peer: Final = peer
        """The client's address for logs: `host:port`, a path, or the name of the transport."""
        self.common_name: Final = common_name
        """The common name of the client's verified TLS certificate.

        Empty if the client has no certificate, and for all calls through the JSON gateway.
        """
        self.is_done = False
        self.is_writable = True
        """False while the client reads too slowly.

        A streaming service should then stop sending until the transport calls `CallListener.writable`.
        """
        self.listener: CallListener | None = None
        """The receiver of the call's later events, such as further messages or a cancellation. The service sets it."""

    @abstractmethod
    def send(self, message: bytes) -> None:
        """Sends one response message of a streaming call."""

    @abstractmethod
    def reply(self, message: bytes) -> None:
        """Sends the response of a unary call and ends the call with status OK."""

    @abstractmethod
    def finish(self) -> None:
        """Ends a streaming call with status OK."""

    @abstractmethod
    def fail(self, code: int, text: str) -> None:
        """Ends the call with a non-zero gRPC status code and a message."""

    def reply_in_parts(self, parts: list[bytes]) -> None:
        """Like `reply`, for a message given in parts. A transport may override it to avoid copying a large message."""
        self.reply(b"".join(parts))

    def unsent_bytes(self) -> int:
        """Returns the size of the unsent responses of all calls on this call's connection."""
        return 0

    def is_backlogged(self) -> bool:
        """Returns whether the client's connection has so much unsent data that no further response should be built."""
        return False

    def connection_id(self) -> int:
        """Returns a number that identifies the call's connection."""
        return id(self)

    def refuse(self, error: CoreError) -> None:
        """Ends the call with the status code and text of an etcd error."""
        self.fail(error.grpc_code, str(error))


@mypyc_attr(allow_interpreted_subclasses=True)
class UnaryMethod(ABC):
    """A gRPC method with one request and one response. `path` is `/package.Service/Method`."""

    __slots__ = ("path",)

    def __init__(self, path: str) -> None:
        self.path: Final = path

    @abstractmethod
    def call(self, request: bytes, call: Call) -> None:
        """Handles a request. It must answer with `call.reply` or `call.fail`, at once or later."""


@mypyc_attr(allow_interpreted_subclasses=True)
class StreamMethod(ABC):
    """A streaming gRPC method. If only the response is streamed, the single request arrives as an ordinary message."""

    __slots__ = ("path", "received_count", "sent_count")

    def __init__(self, path: str) -> None:
        self.path: Final = path
        self.received_count = 0
        """The number of messages received by all calls of this method. The transports count them."""
        self.sent_count = 0

    @abstractmethod
    def open(self, call: Call) -> CallListener:
        """Starts a streaming call. Returns the listener for the call's events, which becomes `call.listener`."""


Method = UnaryMethod | StreamMethod


@final
class MethodTable:
    """The gRPC methods of a server by path, with call statistics for the metrics.

    Unary methods are in `unary` and streaming methods in `streams`.
    """

    __slots__ = (
        "handled",
        "handling_s",
        "memory",
        "methods",
        "received_bytes",
        "sent_bytes",
        "started",
        "streams",
        "unary",
    )

    def __init__(self) -> None:
        self.methods: Final[dict[str, Method]] = {}
        self.memory: Final = ResponseMemory()
        # Use these two tables, not `isinstance`, to distinguish the kinds of method. Abstract classes that mypyc has
        # compiled share one `isinstance` cache, so the result can be wrong.
        self.unary: Final[dict[str, UnaryMethod]] = {}
        self.streams: Final[dict[str, StreamMethod]] = {}
        self.started: Final[dict[str, int]] = {}
        """The number of started calls by method path. Calls through the in-process channel are not counted."""
        self.handled: Final[dict[tuple[str, int], int]] = {}
        """The number of ended calls by path and gRPC status code."""
        self.handling_s: dict[str, Histogram] | None = None
        """Call durations by path, or None if they are not measured (`--metrics=basic`)."""
        self.received_bytes = 0
        """The total size of all received messages, without gRPC's five-byte prefix. The transports update this counter.
        """
        self.sent_bytes = 0

    def note_handling(self, path: str, seconds: float) -> None:
        """Records the duration of an ended call, if durations are measured."""
        if self.handling_s is not None:
            histogram = self.handling_s.get(path)
            if histogram is None:
                histogram = self.handling_s[path] = Histogram(HANDLING_BOUNDS_S)
            histogram.observe(seconds)

    def add(self, method: Method) -> None:
        assert method.path not in self.methods, f"{method.path} is registered twice"
        self.methods[method.path] = method
        if isinstance(method, UnaryMethod):
            self.unary[method.path] = method
        else:
            self.streams[method.path] = method
