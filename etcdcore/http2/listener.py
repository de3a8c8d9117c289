"""What a connection tells the layer above."""

from abc import ABC, abstractmethod

from mypy_extensions import mypyc_attr

from etcdcore.http2.request_head import RequestHead
from etcdcore.http2.stream import Stream


@mypyc_attr(allow_interpreted_subclasses=True)
class ConnectionListener(ABC):
    """It may send from within; it must not raise."""

    @abstractmethod
    def request_received(self, stream: Stream, head: RequestHead) -> None:
        """A new stream; `stream.is_request_ended` if no body follows."""

    @abstractmethod
    def body_received(self, stream: Stream, data: bytes) -> None:
        """Part of a body; it is to be given back by `Connection.consume` once it is no longer kept."""

    @abstractmethod
    def request_ended(self, stream: Stream) -> None:
        """After the last data: the client has said everything."""

    @abstractmethod
    def stream_reset(self, stream: Stream, code: int) -> None:
        """The client or a violation ended the stream."""

    @abstractmethod
    def stream_writable(self, stream: Stream) -> None:
        """`is_throttled` was true, and the pending data is sent for the most part."""

    @abstractmethod
    def ping_received(self) -> None:
        """Answered already."""
