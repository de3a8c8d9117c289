"""Tests that `make ensemble` restarts a killed server, stops all servers on a signal, and reports a failed server."""

from __future__ import annotations

import os
import re
import signal
import socket
import sys
from pathlib import Path

import pytest
from kazoo.client import KazooClient

from integration.peers.process import ChildProcess
from tests.waiting import wait_until

WAIT_S = 300
FIRST_PORTS = (30100, 30200, 30300)
"""The first ports of three ranges with three ports each. `free_port` never returns these ports."""


@pytest.fixture(scope="module")
def environment(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The virtual environment that all tests of this file share."""
    return tmp_path_factory.mktemp("ensemble") / "venv"


def start(environment: Path, data_dir: Path) -> ChildProcess:
    """Starts the command that `make ensemble` runs."""
    ports = [str(port) for port in FIRST_PORTS]
    command = [sys.executable, "-m", "zkbridge.packaging.ensemble", str(environment), str(data_dir), "--pure"]
    child = ChildProcess([*command, "--first-ports", *ports], data_dir.with_suffix(".log"))
    child.spawn()
    return child


def test_a_killed_server_is_restarted_and_one_signal_stops_all(environment: Path, tmp_path: Path) -> None:
    ensemble = start(environment, tmp_path / "data")
    try:
        wait_until(lambda: "to stop all: Ctrl-C" in ensemble.log_text(), WAIT_S, "the servers are started")
        hosts = re.search(r"ZooKeeper clients: (\S+);", ensemble.log_text())
        victim = re.search(r"kill -9 (\d+)", ensemble.log_text())
        assert hosts is not None and victim is not None
        client = KazooClient(hosts[1], timeout=60)
        client.start(WAIT_S)
        client.create("/kept")
        os.kill(int(victim[1]), signal.SIGKILL)
        assert client.retry(client.exists, "/kept"), "the other servers have the znode"
        client.stop()
        client.close()
        wait_until(lambda: "n1 has restarted" in ensemble.log_text(), WAIT_S, "the killed server is started again")
        returned = KazooClient(f"127.0.0.1:{FIRST_PORTS[0]}", timeout=60)
        returned.start(WAIT_S)
        assert returned.exists("/kept")
        returned.stop()
        returned.close()
    finally:
        status = ensemble.terminate()
    assert status == 0, ensemble.log_text()


def test_a_port_in_use_stops_all_servers_and_is_reported(environment: Path, tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", FIRST_PORTS[0] + 1)):
        ensemble = start(environment, tmp_path / "data")
        try:
            wait_until(lambda: ensemble.exit_status() is not None, WAIT_S, "all have ended")
            assert ensemble.exit_status() == 1
        finally:
            ensemble.terminate()
    log_text = ensemble.log_text()
    assert "n2 failed" in log_text and str(FIRST_PORTS[0] + 1) in log_text.partition("n2 failed")[2]
