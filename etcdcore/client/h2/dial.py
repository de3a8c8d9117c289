"""Makes one HTTP/2 connection to one address of an endpoint, and names the cause if that fails."""

import asyncio
import os
import socket
import ssl
from typing import Final, cast, final

from etcdcore.client.h2.link import H2Link

DIAL_TIMEOUT_S: Final = 2.0
"""The time limit for the TCP handshake, the TLS handshake and the server's HTTP/2 SETTINGS together."""
RESOLVE_TIMEOUT_S: Final = 15.0
"""The time limit for resolving a host name. It is long enough for the resolver to try a second name server."""


class DialError(Exception):
    """A connection attempt failed. The message names the cause."""


@final
class Endpoint:
    """A parsed server URL. `name` is the original text, which error messages use."""

    def __init__(self, url: str, is_secure: bool) -> None:
        scheme, separator, rest = url.partition("://")
        if url.startswith(("unix:", "unixs:")) and not separator:
            scheme, _, rest = url.partition(":")
        elif not separator:
            scheme, rest = ("https" if is_secure else "http"), url
        self.name: Final = url
        self.is_secure: Final = scheme in ("https", "unixs")
        self.unix_path: Final = rest if scheme.startswith("unix") else ""
        self.authority: Final = "localhost" if self.unix_path else rest.rstrip("/")
        host, _, port = self.authority.rpartition(":")
        self.host: Final = "localhost" if self.unix_path else host.strip("[]")
        self.port: Final = int(port) if port.isdecimal() else 0

    async def resolve(self) -> list[str]:
        """Resolves the host name to its addresses; returns the path for a Unix socket. Raises DialError."""
        if self.unix_path:
            return [self.unix_path]
        if not self.host or not 0 < self.port < 1 << 16:
            raise DialError("expected HOST:PORT with a port from 1 to 65535")
        try:
            async with asyncio.timeout(RESOLVE_TIMEOUT_S):
                found = await asyncio.get_running_loop().getaddrinfo(self.host, self.port, type=socket.SOCK_STREAM)
        except TimeoutError as error:
            raise DialError(f"the name does not resolve: timeout after {RESOLVE_TIMEOUT_S:g} s") from error
        except (OSError, UnicodeError) as error:
            raise DialError(f"the name does not resolve: {error}") from error
        return list(dict.fromkeys(str(entry[4][0]) for entry in found))


async def dial(
    endpoint: Endpoint, address: str, context: ssl.SSLContext | None, server_name: str, keepalive_s: tuple[float, float]
) -> H2Link:
    """Opens an HTTP/2 connection to `address`. Raises DialError.

    Waits for the server's SETTINGS frame, so that no call is sent to a server that accepts connections but hangs.
    """
    loop = asyncio.get_running_loop()
    name = server_name or endpoint.host if context else None
    link = H2Link(*keepalive_s)
    # H2Link has the methods of an asyncio protocol, but a compiled class cannot inherit from a plain one.
    protocol = cast(asyncio.BaseProtocol, link)
    try:
        async with asyncio.timeout(DIAL_TIMEOUT_S):
            if endpoint.unix_path:
                await loop.create_unix_connection(lambda: protocol, address, ssl=context, server_hostname=name)
            else:
                await loop.create_connection(
                    lambda: protocol, address, endpoint.port, ssl=context, server_hostname=name
                )
            await link.ready
    except BaseException as error:
        link.abort("the connection attempt was abandoned")
        if isinstance(error, OSError):
            raise DialError(_cause_of(error, context is not None)) from error
        raise
    if not link.can_call:
        reason = link.lost_reason or "the server is shutting down"
        link.abort(reason)
        hint = "it requires TLS" if context is None else "it does not accept the client's certificate"
        raise DialError(f"no gRPC connection ({reason}); it is not etcd's client port, or {hint}")
    return link


def _cause_of(error: OSError, is_secure: bool) -> str:
    if isinstance(error, TimeoutError):
        return f"timeout, no answer within {DIAL_TIMEOUT_S:g} s"
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"the server's certificate is not accepted: {error.verify_message}"
    if isinstance(error, ssl.SSLError):
        return f"the TLS handshake failed: {(error.reason or str(error)).replace('_', ' ').lower()}"
    if is_secure and isinstance(error, ConnectionResetError):
        return "the server closed the connection during the TLS handshake; it may not use TLS on this port"
    return os.strerror(error.errno).lower() if error.errno else str(error)
