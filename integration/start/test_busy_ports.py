"""Tests that the error for a port in use mentions the zkbridge setting that changes that port."""

import socket
import subprocess
from pathlib import Path

import pytest

from integration.peers.build import our_python
from integration.peers.process import free_port

END_S = 60
ENSEMBLE = "standaloneEnabled=false\ninitLimit=5\nsyncLimit=2\n"


@pytest.mark.parametrize(
    ("flags", "lines", "named"),
    [
        ("--etcd-addr 127.0.0.1:{busy}", "", "change --etcd-addr"),
        ("--metrics-addr 127.0.0.1:{busy}", "", "with --metrics-addr"),
        ("--admin-addr 127.0.0.1:{busy}", "", "with --admin-addr"),
        ("--listen-peer-urls http://127.0.0.1:{busy}", "", "change --listen-peer-urls"),
        ("", ENSEMBLE + "server.1=127.0.0.1:{busy}:{free}\n", "change this server's server.N line"),
    ],
)
def test_a_busy_port_names_a_setting_of_zkbridge(tmp_path: Path, flags: str, lines: str, named: str) -> None:
    (tmp_path / "myid").write_text("1")
    with socket.create_server(("127.0.0.1", 0)) as holder:
        ports = {"busy": holder.getsockname()[1], "free": free_port()}
        (tmp_path / "zoo.cfg").write_text(f"dataDir={tmp_path}\nadmin.enableServer=false\n{lines.format(**ports)}")
        command = [*our_python(), "-m", "zkbridge", "serve", "--config", str(tmp_path / "zoo.cfg")]
        command += ["--client-addr", f"127.0.0.1:{free_port()}", *flags.format(**ports).split()]
        done = subprocess.run(command, capture_output=True, text=True, timeout=END_S, check=False)
    output = done.stdout + done.stderr
    assert done.returncode == 1 and named in output and "--listen-client-urls" not in output, output
