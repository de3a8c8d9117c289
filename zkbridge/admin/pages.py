"""The request, response and handler types of the monitoring ports, and the error responses that they share."""

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

METHODS: Final = "GET, HEAD, POST, TRACE, OPTIONS"
"""The value of the HTTP Allow header. As in ZooKeeper, it lists TRACE although TRACE requests are refused."""


@dataclass(frozen=True, slots=True)
class PageRequest:
    """An HTTP request without its body. `path` is percent-decoded and has no query. Header names are in lower case."""

    method: str
    path: str
    query: Mapping[str, list[str]] = field(default_factory=dict)
    headers: Mapping[str, str] = field(default_factory=dict)
    peer_host: str = ""


@dataclass(frozen=True, slots=True)
class PageAnswer:
    """An HTTP response. Its body is built one piece at a time, so the event loop serves clients in between."""

    status: int
    headers: Mapping[str, str]
    pieces: Iterator[bytes]


class Pages(ABC):
    """The request handler of one monitoring port."""

    @abstractmethod
    def answer(self, request: PageRequest) -> PageAnswer:
        """Returns the response to a request. Invalid requests get an error response and never raise."""


def page(status: int, content_type: str = "", body: bytes = b"", **headers: str) -> PageAnswer:
    """Builds an HTTP response whose whole body is already known."""
    shown = {"Content-Type": content_type} if content_type else {}
    return PageAnswer(status, {**shown, **headers}, iter((body,)))


def not_found() -> PageAnswer:
    """Returns a 404 response in the style of Jetty, ZooKeeper's HTTP server."""
    headers = {"Content-Type": "text/html;charset=iso-8859-1", "Cache-Control": "must-revalidate,no-cache,no-store"}
    return PageAnswer(404, headers, iter((_NOT_FOUND,)))


_NOT_FOUND: Final = b"""<html>
<head><title>Error 404 Not Found</title></head>
<body><h2>HTTP ERROR 404 Not Found</h2></body>
</html>
"""


def unserved_method(method: str) -> PageAnswer | None:
    """Returns the response to an HTTP method that the pages do not handle, or None for GET, HEAD and POST.

    As in ZooKeeper, OPTIONS gets the list of allowed methods, and all other methods get an error.
    """
    if method in ("GET", "HEAD", "POST"):
        return None
    if method == "OPTIONS":
        return page(200, Allow=METHODS)
    if method == "TRACE":
        return page(403)
    return page(405 if method in ("PUT", "DELETE") else 501)
