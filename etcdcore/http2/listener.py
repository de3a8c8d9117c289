"""The callbacks through which an HTTP/2 server connection delivers requests."""

from abc import ABC, abstractmethod

from mypy_extensions import mypyc_attr

from etcdcore.http2.request_head import RequestHead
from etcdcore.http2.stream import Stream


@mypyc_attr(allow_interpreted_subclasses=True)
class ConnectionListener(ABC):
    """Receives the requests of a `Connection`. Its methods may send on the connection and must not raise."""

    @abstractmethod
    def request_received(self, stream: Stream, head: RequestHead) -> None:
        """Handles the headers of a new request. `stream.is_request_ended` is true if no body follows."""

    @abstractmethod
    def body_received(self, stream: Stream, data: bytes) -> None:
        """Handles part of a request body.

        When the listener no longer buffers the data, it calls `Connection.consume` to reopen the flow-control window.
        """

    @abstractmethod
    def request_ended(self, stream: Stream) -> None:
        """Called after the last part of the request body."""

    @abstractmethod
    def stream_reset(self, stream: Stream, code: int) -> None:
        """Called when the client or a protocol violation ends the stream."""

    @abstractmethod
    def stream_writable(self, stream: Stream) -> None:
        """Called when a stream's send buffer has drained after being full. The listener may write to it again."""

    @abstractmethod
    def ping_received(self) -> None:
        """Called for each PING of the client, after the acknowledgement has been queued."""
