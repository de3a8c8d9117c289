"""A blocking socket that sends arbitrary bytes and reads complete frames. It distinguishes a close from a timeout."""

from __future__ import annotations

import socket
import ssl

REPLY_TIMEOUT_S = 60.0


class Closed(Exception):
    """The server has closed the connection."""


class FrameSocket:
    """One TCP connection to the client port. `received` buffers the bytes that have not been consumed yet."""

    def __init__(
        self,
        port: int,
        receive_buffer: int | None = None,
        host: str = "127.0.0.1",
        tls: ssl.SSLContext | None = None,
    ) -> None:
        """Connects to the port. Raises Closed if `tls` is given and the server refuses the handshake."""
        self.socket = socket.socket()
        if receive_buffer is not None:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        self.socket.settimeout(REPLY_TIMEOUT_S)
        self.socket.connect((host, port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.received = bytearray()
        if tls is not None:
            try:
                self.socket = tls.wrap_socket(self.socket, server_hostname=host)
            except (ssl.SSLError, ConnectionResetError) as error:
                raise Closed(str(error)) from error

    def send_bytes(self, data: bytes) -> None:
        """Sends the bytes. If the server has closed the connection, the next read reports it."""
        try:
            self.socket.sendall(data)
        except (ConnectionResetError, BrokenPipeError, ssl.SSLError):
            return

    def fill(self) -> None:
        """Appends the next bytes from the socket to `received`. Raises Closed or TimeoutError."""
        try:
            piece = self.socket.recv(1 << 18)
        except (ConnectionResetError, ssl.SSLError):
            # With TLS 1.3 a client learns only at its first read that its certificate was refused.
            piece = b""
        if not piece:
            raise Closed
        self.received += piece

    def read_frame(self) -> bytes:
        """Returns the body of the next frame. Raises Closed or TimeoutError."""
        while True:
            if len(self.received) >= 4:
                size = int.from_bytes(self.received[:4], "big", signed=True)
                if len(self.received) >= 4 + size:
                    body = bytes(self.received[4 : 4 + size])
                    del self.received[: 4 + size]
                    return body
            self.fill()

    def drop(self) -> None:
        """Closes the socket without closing the session."""
        self.socket.close()
