"""The interface for plain (non-gRPC) HTTP requests, independent of the HTTP version.

`etcdcore.web` implements the handler. The listener calls it through aiohttp for HTTP/1.1 and through `h2` for HTTP/2.
"""

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class HttpRequest:
    method: str
    path: str
    """The percent-decoded path, without the query."""
    query: Mapping[str, list[str]]
    headers: Mapping[str, str]
    """The headers by lower-case name. Of a repeated header, the first value is kept."""
    body: AsyncIterator[bytes]
    """The body's chunks as they arrive. The handler must limit how much it buffers."""
    peer: str
    is_secure: bool
    common_name: str = ""


@dataclass(frozen=True, slots=True)
class HttpResponse:
    status: int
    headers: Mapping[str, str] = field(default_factory=dict)
    body: bytes | AsyncIterator[bytes] = b""
    """The response body, as bytes or as an async iterator.

    An iterator's chunks are sent as they are produced. The iterator is closed if the client disconnects.
    """


class HttpHandler(ABC):
    @abstractmethod
    async def handle(self, request: HttpRequest) -> HttpResponse:
        """Returns the response to a request. Bad input must produce an error response, not an exception.

        The server cancels this coroutine if the client disconnects.
        """

    def takes_websocket(self, request: HttpRequest) -> bool:
        """Returns whether to accept a websocket upgrade. A declined upgrade is handled as an ordinary request."""
        return False
