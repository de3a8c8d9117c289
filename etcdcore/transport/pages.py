"""HTTP requests to another member's peer port, for rare queries and for use before the member has started."""

import asyncio
from email.message import Message
from http.client import HTTPException, parse_headers
from io import BytesIO
from typing import Final

from etcdcore.transport.dialer import Dialer

HASH_PATH: Final = "/members/hashkv"
"""The route that returns the hash of a member's key-value history (HashKV) as JSON. It takes `?revision=N`."""
ANSWER_TIMEOUT_S: Final = 5.0
ANSWER_BYTES_MAX: Final = 16 << 20
REASON_BYTES_MAX: Final = 400
"""The number of bytes of an error response that are quoted in the exception."""


class PeerRequestFailed(Exception):
    """A request to a peer got no response, or one whose status is not 200. The text gives the cause."""


async def request_peer(
    dialer: Dialer, url: str, path: str, timeout_s: float = ANSWER_TIMEOUT_S, posted: bytes = b""
) -> tuple[Message, bytes]:
    """Sends an HTTP request to a peer, and returns the response's headers and body. Raises PeerRequestFailed.

    The request is a POST with the body `posted`, or a GET if `posted` is empty.
    """
    try:
        async with asyncio.timeout(timeout_s):
            return await _get(dialer, url, path, posted)
    except (OSError, HTTPException, ValueError) as error:  # A timeout is an OSError.
        raise PeerRequestFailed(str(error) or type(error).__name__) from error


async def _get(dialer: Dialer, url: str, path: str, posted: bytes) -> tuple[Message, bytes]:
    """Sends the request as HTTP/1.0, in which the body ends when the connection closes."""
    reader = asyncio.StreamReader()
    transport = await dialer.open(url, asyncio.StreamReaderProtocol(reader))
    try:
        request = f"POST {path} HTTP/1.0\r\nContent-Length: {len(posted)}" if posted else f"GET {path} HTTP/1.0"
        transport.write(f"{request}\r\n\r\n".encode() + posted)
        received = b""
        while data := await reader.read(ANSWER_BYTES_MAX):
            received += data
            if len(received) > ANSWER_BYTES_MAX:
                raise ValueError(f"an answer of more than {ANSWER_BYTES_MAX} bytes")
    finally:
        transport.close()
    head, _, body = received.partition(b"\r\n\r\n")
    status, _, headers = head.partition(b"\r\n")
    if status.split()[1:2] != [b"200"]:
        reason = body[:REASON_BYTES_MAX].decode(errors="replace").strip()
        raise ValueError(f"expected status 200, got {status[:80]!r}: {reason}")
    return parse_headers(BytesIO(headers + b"\r\n\r\n")), body
