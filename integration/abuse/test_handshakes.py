"""Checks that stalled or malformed TLS handshakes cost little memory, are disconnected, and lock no client out."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from integration.abuse.memory import PeakMemory
from integration.conformance.client.raw_client import RawClient
from integration.peers.process import ask_four_letters, free_port
from integration.peers.servers import Bridge
from integration.peers.tls import Stores
from tests.waiting import wait_until

HANDSHAKES_MAX: Final = 300
STALLED_COUNT: Final = 600
GROWTH_MAX_MIB: Final = 100
HALF_A_HELLO: Final = bytes.fromhex("160301020001000200")
"""The first nine bytes of a TLS record whose header announces 512 bytes."""
TIMEOUT_S: Final = 60


class SecureBridge(Bridge):
    """A server with a TLS port, a short handshake timeout and a limit on concurrent handshakes."""

    def __init__(self, folder: Path) -> None:
        self.stores: Final = Stores(folder / "certificates")
        self.secure_port: Final = free_port()
        limits = {
            "ssl.handshakeDetectionTimeoutMillis": "2000",
            "netty.server.outstandingHandshake.limit": str(HANDSHAKES_MAX),
        }
        super().__init__(folder, {**self.stores.settings(self.secure_port), **limits})

    def metric(self, name: str) -> int:
        """Returns one integer value from mntr."""
        lines = dict(line.split("\t") for line in ask_four_letters(self.port, "mntr").splitlines())
        return int(lines[f"zk_{name}"])

    def client(self) -> RawClient:
        """Connects with a valid certificate and opens a session."""
        client = RawClient(self.secure_port, tls=self.stores.context(self.stores.client))
        client.connect()
        return client


@pytest.fixture(scope="module")
def bridge(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecureBridge]:
    """A zkbridge server with limits on TLS handshakes. ZooKeeper is not tested, since it has no such default limits."""
    with SecureBridge(tmp_path_factory.mktemp("handshakes")) as started:
        yield started


@pytest.mark.parametrize("sent", [b"", HALF_A_HELLO, b"srvr", b"\x16" * 5000, bytes(500)], ids=repr)
def test_silence_half_a_hello_and_garbage_end_with_a_close(bridge: SecureBridge, sent: bytes) -> None:
    with socket.create_connection(("127.0.0.1", bridge.secure_port), timeout=TIMEOUT_S) as connection:
        connection.sendall(sent)
        try:
            while connection.recv(4096):
                pass
        except ConnectionResetError:
            pass
    assert bridge.client().exists("/")


def test_many_stalled_handshakes_are_bounded_and_valid_clients_connect_afterwards(bridge: SecureBridge) -> None:
    failed = bridge.metric("unsuccessful_handshake")
    stalled = []
    with PeakMemory(bridge) as memory:
        for number in range(STALLED_COUNT):
            connection = socket.create_connection(("127.0.0.1", bridge.secure_port), timeout=TIMEOUT_S)
            if number % 2:
                connection.sendall(HALF_A_HELLO)
            stalled.append(connection)
        assert bridge.metric("outstanding_tls_handshake") <= HANDSHAKES_MAX
        wait_until(
            lambda: bridge.metric("outstanding_tls_handshake") == 0, TIMEOUT_S, "the stalled handshakes are closed"
        )
    assert bridge.client().exists("/")
    assert memory.growth_mib < GROWTH_MAX_MIB
    assert bridge.metric("tls_handshake_exceeded") > 0
    assert bridge.metric("unsuccessful_handshake") > failed
    for connection in stalled:
        connection.close()
