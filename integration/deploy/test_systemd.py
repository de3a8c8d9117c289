"""systemd accepts the unit, and the unit's command serves, restarts on its data and stops cleanly.

systemd itself is not started, because it changes the machine's control groups even inside namespaces. The test runs the
unit's command with only the state directory writable, as ProtectSystem=strict does.
"""

from __future__ import annotations

import configparser
import os
import shlex
import subprocess
from pathlib import Path

import pytest
from kazoo.client import KazooClient

from integration.peers.build import our_python
from integration.peers.process import ChildProcess, ask_four_letters, free_port
from integration.peers.requirements import refuse, require_program
from tests.waiting import wait_until

UNIT = Path(__file__).parents[2] / "docker" / "systemd" / "zkbridge.service"
START_S = 120
ONLY_STATE_WRITABLE = (
    'mount --bind "$0" "$0" && mount -o remount,bind,ro / && ! touch "$0/../other" 2>/dev/null && exec "$@"'
)


def _service() -> dict[str, str]:
    unit = configparser.RawConfigParser(delimiters="=")
    unit.optionxform = str  # type: ignore[assignment,method-assign]  # as the library's documentation has it
    unit.read(UNIT)
    return dict(unit["Service"])


def _verify(text: str, folder: Path) -> str:
    """Returns the output of `systemd-analyze verify` for the unit, with its program replaced by one that exists."""
    analyze = require_program("systemd-analyze", "systemd")
    path = folder / UNIT.name
    path.write_text(text.replace(shlex.split(_service()["ExecStart"])[0], "/bin/true"))
    done = subprocess.run([analyze, "verify", "--man=no", path], capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


def test_systemd_accepts_the_unit_and_rejects_a_misspelt_key(tmp_path: Path) -> None:
    text = UNIT.read_text()
    assert _verify(text, tmp_path) == ""
    assert "Unknown key 'Restrat'" in _verify(text.replace("\nRestart=", "\nRestrat="), tmp_path)


@pytest.mark.timeout(600)
def test_the_server_of_the_unit_keeps_its_data_over_a_kill_and_ends_on_sigterm(tmp_path: Path) -> None:
    if os.geteuid() != 0:
        refuse("a file system is made read-only, which needs root")
    service = _service()
    state = tmp_path / "state"
    state.mkdir()
    name, _, value = service["Environment"].partition("=")
    assert value == f"/var/lib/{service['StateDirectory']}"
    program, *words = shlex.split(service["ExecStart"])
    assert Path(program).name == "zkbridge" and service["Restart"] == "always"
    port = free_port()
    command = [
        "unshare",
        "--mount",
        "sh",
        "-c",
        ONLY_STATE_WRITABLE,
        str(state),
        *our_python(),
        "-m",
        "zkbridge",
        *words,
    ]
    settings = {name: str(state), "ZKBRIDGE_CLIENT_ADDR": f"127.0.0.1:{port}"}
    child = ChildProcess(command, tmp_path / "log", settings)

    def start() -> KazooClient:
        child.spawn()
        wait_until(lambda: ask_four_letters(port, "ruok") == "imok", START_S, "the server answers")
        client = KazooClient(f"127.0.0.1:{port}")
        client.start(START_S)
        return client

    try:
        client = start()
        client.create("/kept", b"over a kill")
        client.stop()
        child.kill()
        client = start()
        assert client.get("/kept")[0] == b"over a kill"
        client.stop()
        assert child.terminate() == 0
    finally:
        child.kill()
    assert sorted(path.name for path in tmp_path.iterdir()) == ["log", "state"]
