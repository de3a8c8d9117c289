"""Who holds up or spoils a handshake of TLS costs little and is cut; others come in meanwhile."""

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
CROWD: Final = 600
GROWTH_MAX_MIB: Final = 100
HALF_A_HELLO: Final = bytes.fromhex("160301020001000200")
"""A record of 512 bytes of which nine come."""
PATIENCE_S: Final = 60


class SecureBridge(Bridge):
    """With a port for TLS, which has little patience."""

    def __init__(self, folder: Path) -> None:
        self.stores: Final = Stores(folder / "certificates")
        self.secure_port: Final = free_port()
        limits = {
            "ssl.handshakeDetectionTimeoutMillis": "2000",
            "netty.server.outstandingHandshake.limit": str(HANDSHAKES_MAX),
        }
        super().__init__(folder, {**self.stores.settings(self.secure_port), **limits})

    def figure(self, name: str) -> int:
        """One of mntr's."""
        lines = dict(line.split("\t") for line in ask_four_letters(self.port, "mntr").splitlines())
        return int(lines[f"zk_{name}"])

    def client(self) -> RawClient:
        """A good one, with a session."""
        client = RawClient(self.secure_port, tls=self.stores.context(self.stores.client))
        client.connect()
        return client


@pytest.fixture(scope="module")
def bridge(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecureBridge]:
    """ZooKeeper itself bounds none of this unless it is told to."""
    with SecureBridge(tmp_path_factory.mktemp("handshakes")) as started:
        yield started


@pytest.mark.parametrize("said", [b"", HALF_A_HELLO, b"srvr", b"\x16" * 5000, bytes(500)], ids=repr)
def test_silence_half_a_hello_and_garbage_end_with_a_close(bridge: SecureBridge, said: bytes) -> None:
    with socket.create_connection(("127.0.0.1", bridge.secure_port), timeout=PATIENCE_S) as connection:
        connection.sendall(said)
        try:
            while connection.recv(4096):
                pass
        except ConnectionResetError:
            pass
    assert bridge.client().exists("/")


def test_a_crowd_that_never_finishes_is_bounded_and_good_clients_come_in_behind_it(bridge: SecureBridge) -> None:
    failed = bridge.figure("unsuccessful_handshake")
    crowd = []
    with PeakMemory(bridge) as memory:
        for number in range(CROWD):
            connection = socket.create_connection(("127.0.0.1", bridge.secure_port), timeout=PATIENCE_S)
            if number % 2:
                connection.sendall(HALF_A_HELLO)
            crowd.append(connection)
        assert bridge.figure("outstanding_tls_handshake") <= HANDSHAKES_MAX
        wait_until(lambda: bridge.figure("outstanding_tls_handshake") == 0, PATIENCE_S, "the crowd is gone")
    assert bridge.client().exists("/")
    assert memory.growth_mib < GROWTH_MAX_MIB
    assert bridge.figure("tls_handshake_exceeded") > 0
    assert bridge.figure("unsuccessful_handshake") > failed
    for connection in crowd:
        connection.close()
