"""Sends the replies to four-letter words. A long listing is built in pieces, as the slicer and the client allow."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, final

from zkbridge.server.connection.connection import Connection


@final
class WordReplies:
    """Sends replies to four-letter words, and holds each connection's unfinished listing."""

    __slots__ = ("_listings",)

    def __init__(self) -> None:
        self._listings: Final[dict[Connection, Iterator[bytes]]] = {}

    def send(self, client: Connection, reply: bytes | Iterator[bytes]) -> None:
        """Sends the reply and then closes the connection."""
        if isinstance(reply, bytes):
            client.output.append(reply)
            client.close()
        else:
            self._listings[client] = reply
            self.resume(client)

    def resume(self, client: Connection) -> None:
        """Continues the client's listing, if it has one."""
        pieces = self._listings.get(client)
        while pieces is not None and not client.is_closing and not client.is_peer_full and client.has_time():
            piece = next(pieces, None)
            if piece is None:
                client.close()
            else:
                client.output.append(piece)
                client.flush()

    def forget(self, client: Connection) -> None:
        """Drops the unfinished listing of a connection that has closed."""
        self._listings.pop(client, None)
