"""Tests of the test infrastructure: servers start and stop, ports are unique, and programs get installed."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

from integration.peers import machine, prefetch
from integration.peers.process import PORT_LANES, SERVER_PORTS, ask_four_letters, free_port
from integration.peers.servers import RealZooKeeper, ZooKeeperServer
from tests.waiting import wait_until

PORT_OF_THE_MODULE = free_port()


def test_real_zookeeper_starts_answers_and_keeps_its_port_over_a_restart(real_zookeeper: RealZooKeeper) -> None:
    """The reference server of all comparisons is ZooKeeper 3.9."""
    assert "Zookeeper version: 3.9." in ask_four_letters(real_zookeeper.port, "srvr")
    real_zookeeper.kill()
    real_zookeeper.start()
    assert ask_four_letters(real_zookeeper.port, "ruok") == "imok"


def test_the_target_stops_on_sigterm_and_starts_again_on_its_data(server: ZooKeeperServer, tmp_path: Path) -> None:
    server.stop()
    assert not server.child.is_running()
    server.start()
    assert ask_four_letters(server.port, "ruok") == "imok"


def test_ports_are_unique_within_and_across_processes() -> None:
    """A port must not be handed out twice, even while its server is not listening, and even by another process."""
    ports = {free_port() for _ in range(1000)}
    assert len(ports) == 1000
    script = "from integration.peers.process import free_port; print(*(free_port() for _ in range(1000)))"
    environment = {**os.environ, "PYTEST_XDIST_WORKER": "gw6"}
    root = Path(__file__).parents[2]
    others = subprocess.run([sys.executable, "-c", script], cwd=root, env=environment, capture_output=True, check=True)
    assert ports.isdisjoint(map(int, others.stdout.split()))


def test_a_port_that_a_module_took_at_its_import_is_never_given_again() -> None:
    """A module's tests may run an hour after its import, when `free_port` has cycled through all other ports."""
    once_round = len(range(*SERVER_PORTS, PORT_LANES))
    assert PORT_OF_THE_MODULE not in {free_port() for _ in range(once_round)}


def test_make_installs_every_program_that_a_test_asks_for() -> None:
    """Run as root on a machine with only Python, make and git, the test targets must install every other program."""
    root = Path(__file__).parents[2]
    asked = {
        name
        for path in (root / "integration").rglob("*.py")
        for name in re.findall(r'require_program\("([a-z0-9-]+)"', path.read_text())
    }
    assert {"curl", "openssl", "java"} <= asked
    installed = {program for group in prefetch.GROUPS.values() for program in group.programs}
    named = {"mvn": "maven", "go": "golang", "docker": "docker", "debootstrap": "docker"}
    named |= {"ip": "network", "nft": "network", "javac": "java", "gcc": "compiler"}
    assert {named.get(name, name) for name in asked} <= installed
    assert installed <= machine.PROGRAMS.keys()


def test_an_installation_finishes_when_its_caller_is_killed(tmp_path: Path) -> None:
    """`make run` installs a compiler in the background, and Ctrl-C must not interrupt dpkg."""
    program = tmp_path / "apt-get"
    program.write_text(f"#!/bin/sh\necho begun >> {tmp_path}/log\nsleep 1\necho done >> {tmp_path}/log\n")
    program.chmod(0o755)
    script = "from zkbridge.packaging import prerequisites; prerequisites.install(['gcc'])"
    environment = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    root = Path(__file__).parents[2]
    process = subprocess.Popen([sys.executable, "-c", script], cwd=root, env=environment, start_new_session=True)
    log = tmp_path / "log"
    wait_until(log.exists, 60, "apt-get has begun")
    os.killpg(process.pid, signal.SIGKILL)
    process.wait()
    wait_until(lambda: "done" in log.read_text(), 60, "apt-get has ended by itself")
