"""One TCP address in front of several ports, like a Kubernetes Service."""

from __future__ import annotations

import itertools
import select
import socket
from contextlib import suppress
from threading import Thread

from integration.peers.process import free_port

POLL_S = 0.05


class Balancer:
    """A TCP load balancer that sends each new connection to the next of `ports`.

    It closes a connection whose first bytes contain `blocked`.
    """

    def __init__(self, *ports: int) -> None:
        self.ports = ports
        self.blocked: bytes | None = None
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        self._connection_numbers = itertools.count()
        self._is_open = True
        self._disconnect_count = 0
        self._threads = [Thread(target=self._accept, name="balancer")]

    def __enter__(self) -> Balancer:
        self._listener = socket.create_server(("127.0.0.1", self.port))
        self._threads[0].start()
        return self

    def __exit__(self, *_: object) -> None:
        self._is_open = False
        for thread in self._threads:
            thread.join()
        self._listener.close()

    def disconnect(self) -> None:
        """Closes the connections that are open now."""
        self._disconnect_count += 1

    def _accept(self) -> None:
        while self._is_open:
            if select.select([self._listener], [], [], POLL_S)[0]:
                port = self.ports[next(self._connection_numbers) % len(self.ports)]
                self._threads.append(Thread(target=self._forward, args=(self._listener.accept()[0], port)))
                self._threads[-1].start()

    def _forward(self, client: socket.socket, port: int) -> None:
        first, disconnect_count = b"", self._disconnect_count
        with client, suppress(OSError), socket.create_connection(("127.0.0.1", port)) as server:
            while (
                self._is_open
                and disconnect_count == self._disconnect_count
                and (self.blocked is None or self.blocked not in first)
            ):
                for source in select.select([client, server], [], [], POLL_S)[0]:
                    if not (data := source.recv(65536)):
                        return
                    first = first or data
                    if self.blocked is None or self.blocked not in first:
                        (server if source is client else client).sendall(data)
