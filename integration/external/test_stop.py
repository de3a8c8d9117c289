"""Tests stopping a zkbridge server on an external etcd with SIGTERM while its clients keep writing."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from integration.conformance.client import wire
from integration.conformance.client.frame_socket import Closed
from integration.conformance.client.raw_client import RawClient, create_body
from integration.external.test_bridges import LIMIT_S, connect
from integration.peers.etcd import RealEtcd
from integration.peers.external import ExternalBridge
from tests.waiting import wait_until

CLIENT_COUNT = 4


def write_until_closed(port: int, parent: str, window: int, answered: list[str]) -> None:
    """Keeps `window` creates in flight until the server disconnects. Appends each created path to `answered`."""
    client = RawClient(port)
    with client.socket, suppress(Closed, ConnectionError):
        client.connect()
        for _ in range(window):
            client.send(wire.CREATE, create_body(f"{parent}/n", flags=2))
        while True:
            reply = client.reply()
            assert reply.error == 0
            answered.append(reply.cursor.buffer().decode())
            client.send(wire.CREATE, create_body(f"{parent}/n", flags=2))


@pytest.mark.parametrize(("window", "parent_count"), [(8, CLIENT_COUNT), (2000, 1)])
def test_a_loaded_bridge_ends_with_every_applied_write_answered(tmp_path: Path, window: int, parent_count: int) -> None:
    parents = [f"/p{number % parent_count}" for number in range(CLIENT_COUNT)]
    answered: list[str] = []
    with RealEtcd(tmp_path / "etcd") as etcd, ExternalBridge(tmp_path / "bridge", etcd=[etcd]) as bridge:
        client = connect(bridge)
        for parent in parents:
            client.ensure_path(parent)
        client.stop()
        with ThreadPoolExecutor(CLIENT_COUNT) as pool:
            writers = [pool.submit(write_until_closed, bridge.port, parent, window, answered) for parent in parents]
            try:
                wait_until(lambda: len(answered) > 200 or writers[0].done(), LIMIT_S, "the bridge is loaded")
            finally:
                status = bridge.stop()
            for writer in writers:
                writer.result()
        assert len(answered) > 200
        assert status == 0 and "writes_left_undecided" not in bridge.child.log_text()
        bridge.start()
        client = connect(bridge)
        stored = {f"{parent}/{name}" for parent in parents for name in client.get_children(parent)}
        client.stop()
        assert stored == set(answered)
