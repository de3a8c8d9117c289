"""Validates the header fields of a request and builds its `RequestHead`. Source: RFC 9113 §8.1, §8.3."""

from typing import Final, final

from mypy_extensions import mypyc_attr

from etcdcore.http2.codes import PROTOCOL_ERROR, StreamViolation
from etcdcore.http2.header_field import HeaderField


@final
@mypyc_attr(native_class=True)
class RequestHead:
    """The validated headers of an HTTP/2 request.

    Requests with identical header blocks share one instance, so do not modify it. Only the attribute `plan`, the
    server's cached routing decision, may be assigned.
    """

    __slots__ = ("authority", "content_length", "headers", "method", "path", "plan", "scheme")

    def __init__(
        self, method: str, scheme: str, authority: str, path: str, headers: dict[str, str], content_length: int
    ) -> None:
        self.method: Final = method
        self.scheme: Final = scheme
        self.authority: Final = authority
        self.path: Final = path
        self.headers: Final = headers
        """The headers by lower-case name, without pseudo-headers. A repeated header keeps only its first value."""
        self.content_length: Final = content_length
        """The declared body length, or -1 if there is none."""
        self.plan: object | None = None
        """The server's routing decision for these headers, cached for later requests with identical headers."""


def build_request_head(fields: list[HeaderField]) -> RequestHead:
    """Builds a request head from decoded fields. Raises StreamViolation if the request is malformed."""
    pseudo: dict[str, str] = {}
    headers: dict[str, str] = {}
    has_regular = False
    for field in fields:
        if field.fault:
            raise StreamViolation(PROTOCOL_ERROR, field.fault)
        if not field.is_pseudo:
            has_regular = True
            headers.setdefault(field.name, field.value)
            continue
        if has_regular:
            raise StreamViolation(PROTOCOL_ERROR, "a pseudo-header field after a regular one")
        if field.name in pseudo:
            raise StreamViolation(PROTOCOL_ERROR, f"duplicate {field.name}")
        pseudo[field.name] = field.value
    method, scheme, path = pseudo.pop(":method", ""), pseudo.pop(":scheme", ""), pseudo.pop(":path", "")
    authority = pseudo.pop(":authority", headers.get("host", ""))
    if pseudo:
        raise StreamViolation(PROTOCOL_ERROR, "unknown pseudo-header field")
    if not method or not scheme or not path:
        raise StreamViolation(PROTOCOL_ERROR, "a request must have :method, :scheme and :path")
    if not path.startswith("/") and not (path == "*" and method == "OPTIONS"):
        raise StreamViolation(PROTOCOL_ERROR, ":path must start with a slash")
    return RequestHead(method, scheme, authority, path, headers, _content_length(headers))


def check_trailers(fields: list[HeaderField]) -> None:
    """Raises StreamViolation if a field is not allowed in trailers."""
    for field in fields:
        if field.fault:
            raise StreamViolation(PROTOCOL_ERROR, field.fault)
        if field.is_pseudo:
            raise StreamViolation(PROTOCOL_ERROR, "a pseudo-header field among trailers")


def _content_length(headers: dict[str, str]) -> int:
    text = headers.get("content-length")
    if text is None:
        return -1
    if not text.isascii() or not text.isdigit() or len(text) > 18:
        raise StreamViolation(PROTOCOL_ERROR, "content-length must be a number")
    return int(text)
