"""Sends the replies to four-letter words. A long reply is sent in pieces, so that other clients are not delayed."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, final

from zkbridge.server.connection.connection import Connection


@final
class WordReplies:
    """Sends the replies to four-letter words, and keeps the unsent rest of each connection's long reply."""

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
        """Continues sending a long reply to the client, if one is unfinished."""
        pieces = self._listings.get(client)
        while pieces is not None and not client.is_closing and not client.is_output_paused and client.has_time():
            piece = next(pieces, None)
            if piece is None:
                client.close()
            else:
                client.output.append(piece)
                client.flush()

    def forget(self, client: Connection) -> None:
        """Discards the unsent rest of a long reply, because the connection has closed."""
        self._listings.pop(client, None)
