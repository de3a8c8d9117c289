"""Builds every TLS context of zkbridge and etcdcore, so that all ports and clients accept the same certificates.

After a failed handshake, asyncio and uvloop close the socket without sending OpenSSL's TLS alert ("certificate
required", "unknown CA"). The client would see only a broken connection. So a server sends the alert itself:
1. It calls `capture_alert` in the task that is about to await the handshake.
2. If the handshake fails, it sends the captured alert on a duplicate of the socket.
"""

import os
import ssl
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from etcdcore.tls.pem import Credentials

__all__ = ["CapturedAlert", "TellingContext", "capture_alert", "make_context"]


class CapturedAlert:
    """A holder for the TLS alert of a failed handshake. `data` has the alert's bytes, and is empty until then."""

    __slots__ = ("data", "outgoing")

    def __init__(self) -> None:
        self.outgoing: ssl.MemoryBIO | None = None
        self.data = b""


_CAPTURE: Final[ContextVar[CapturedAlert | None]] = ContextVar("captured TLS alert", default=None)


def capture_alert() -> CapturedAlert:
    """Starts capturing the TLS alert of the handshake that the current task is about to await."""
    alert = CapturedAlert()
    _CAPTURE.set(alert)
    return alert


class _AlertCapturingObject(ssl.SSLObject):
    def do_handshake(self) -> None:
        try:
            super().do_handshake()
        except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
            raise
        except ssl.SSLError:
            alert = _CAPTURE.get()
            if alert is not None and alert.outgoing is not None:
                alert.data = alert.outgoing.read()
            raise


class TellingContext(ssl.SSLContext):
    """An `ssl.SSLContext` that captures the TLS alert of a failed handshake, so that it can be sent to the client."""

    sslobject_class = _AlertCapturingObject

    def wrap_bio(
        self,
        incoming: ssl.MemoryBIO,
        outgoing: ssl.MemoryBIO,
        server_side: bool = False,
        server_hostname: str | bytes | None = None,
        session: ssl.SSLSession | None = None,
    ) -> ssl.SSLObject:
        alert = _CAPTURE.get()
        if alert is not None:
            alert.outgoing = outgoing
        return super().wrap_bio(incoming, outgoing, server_side, server_hostname, session)


def make_context(
    credentials: Credentials, *, is_server: bool, verify_mode: ssl.VerifyMode = ssl.CERT_REQUIRED
) -> ssl.SSLContext:
    """Builds a TLS context that verifies certificates as Go and Java do. Raises ssl.SSLError, with the file's name.

    Every trusted certificate in `credentials` is a trust anchor, even an intermediate or a leaf certificate. If there
    is none, verification uses the system's CAs. The strict RFC 5280 checks, which `ssl.create_default_context` enables
    since Python 3.13, are off, because they reject a root certificate made by `openssl req -x509`.
    """
    context = TellingContext(ssl.PROTOCOL_TLS_SERVER) if is_server else ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if verify_mode == ssl.CERT_NONE:
        context.check_hostname = False
    context.verify_mode = verify_mode
    context.verify_flags = (context.verify_flags | ssl.VERIFY_X509_PARTIAL_CHAIN) & ~ssl.VERIFY_X509_STRICT
    if credentials.chain:
        _load_chain(context, credentials)
    if credentials.authorities:
        # `cadata` would skip TRUSTED CERTIFICATE blocks.
        with _naming(credentials.authorities_origin), _as_file(credentials.authorities) as path:
            context.load_verify_locations(path)
    elif verify_mode != ssl.CERT_NONE:
        context.load_default_certs(ssl.Purpose.CLIENT_AUTH if is_server else ssl.Purpose.SERVER_AUTH)
    return context


def _load_chain(context: ssl.SSLContext, credentials: Credentials) -> None:
    def refuse_password() -> bytes:
        """Raises OSError when OpenSSL asks for the password of an encrypted key.

        Without this callback, OpenSSL would prompt on the terminal.
        """
        raise OSError("the key is encrypted; decrypt it with `openssl pkey`")

    with _naming(credentials.chain_origin), _as_file(credentials.chain) as chain, _as_file(credentials.key) as key:
        context.load_cert_chain(chain, key, refuse_password)


@contextmanager
def _naming(origin: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise ssl.SSLError(error.errno, f"{origin} can't be used: {error}") from error


@contextmanager
def _as_file(content: bytes) -> Iterator[str]:
    """Yields a path with this content, because `ssl` loads keys from files only. The file is in memory if possible."""
    if hasattr(os, "memfd_create") and os.path.isdir("/proc/self/fd"):
        with open(os.memfd_create("pem", os.MFD_CLOEXEC), "wb") as memory:
            memory.write(content)
            memory.flush()
            yield f"/proc/self/fd/{memory.fileno()}"
    else:
        with tempfile.NamedTemporaryFile() as file:
            file.write(content)
            file.flush()
            yield file.name
