"""A page of another member's peer port, over plain HTTP: for what is asked seldom, or before there are connections."""

import asyncio
from email.message import Message
from http.client import HTTPException, parse_headers
from io import BytesIO
from typing import Final

from etcdcore.transport.dialer import Dialer

HASH_PATH: Final = "/members/hashkv"
"""With `?revision=N`: the hash of a member's history, as JSON."""
ANSWER_TIMEOUT_S: Final = 5.0
ANSWER_BYTES_MAX: Final = 16 << 20
REASON_BYTES_MAX: Final = 400
"""So much of a refusal's body goes into the log."""


class PeerRequestFailed(Exception):
    """There was no answer, or none of status 200; the text says why."""


async def request_peer(
    dialer: Dialer, url: str, path: str, timeout_s: float = ANSWER_TIMEOUT_S, posted: bytes = b""
) -> tuple[Message, bytes]:
    """Returns headers and body. With `posted` the request is a POST. Raises NoPage."""
    try:
        async with asyncio.timeout(timeout_s):
            return await _get(dialer, url, path, posted)
    except (OSError, HTTPException, ValueError) as error:  # a timeout is an OSError
        raise PeerRequestFailed(str(error) or type(error).__name__) from error


async def _get(dialer: Dialer, url: str, path: str, posted: bytes) -> tuple[Message, bytes]:
    """HTTP/1.0 has the body end with the connection."""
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
