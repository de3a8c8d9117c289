"""`make ensemble` as somebody tries it out: who is killed is missed and comes back, and one signal ends all."""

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
"""Three in a row each, which `free_port` gives nobody."""


@pytest.fixture(scope="module")
def environment(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Where the servers are installed, once for all tests."""
    return tmp_path_factory.mktemp("ensemble") / "venv"


def start(environment: Path, data_dir: Path) -> ChildProcess:
    """What `make ensemble` calls, at work."""
    ports = [str(port) for port in FIRST_PORTS]
    command = [sys.executable, "-m", "zkbridge.packaging.ensemble", str(environment), str(data_dir), "--pure"]
    child = ChildProcess([*command, "--first-ports", *ports], data_dir.with_suffix(".log"))
    child.spawn()
    return child


def test_a_killed_server_comes_back_and_one_signal_ends_all(environment: Path, tmp_path: Path) -> None:
    ensemble = start(environment, tmp_path / "data")
    try:
        wait_until(lambda: "end: Ctrl-C" in ensemble.log_text(), WAIT_S, "the servers are started")
        hosts = re.search(r"ZooKeeper clients: (\S+);", ensemble.log_text())
        victim = re.search(r"kill -9 (\d+)", ensemble.log_text())
        assert hosts is not None and victim is not None
        client = KazooClient(hosts[1], timeout=60)
        client.start(WAIT_S)
        client.create("/kept")
        os.kill(int(victim[1]), signal.SIGKILL)
        assert client.retry(client.exists, "/kept"), "the others have it"
        client.stop()
        client.close()
        wait_until(lambda: "n1 is back" in ensemble.log_text(), WAIT_S, "the killed server is started again")
        returned = KazooClient(f"127.0.0.1:{FIRST_PORTS[0]}", timeout=60)
        returned.start(WAIT_S)
        assert returned.exists("/kept")
        returned.stop()
        returned.close()
    finally:
        status = ensemble.terminate()
    assert status == 0, ensemble.log_text()


def test_who_finds_a_port_taken_says_why_nothing_runs(environment: Path, tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", FIRST_PORTS[0] + 1)):
        ensemble = start(environment, tmp_path / "data")
        try:
            wait_until(lambda: ensemble.exit_status() is not None, WAIT_S, "all have ended")
            assert ensemble.exit_status() == 1
        finally:
            ensemble.terminate()
    said = ensemble.log_text()
    assert "n2 could not go on" in said and str(FIRST_PORTS[0] + 1) in said.partition("n2 could not go on")[2]
