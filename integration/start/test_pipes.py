"""Tests that a closed output pipe or an interrupt ends a command without a traceback."""

import os
import re
import signal
import socket
import subprocess
import time
from pathlib import Path

import pytest

from integration.peers.build import our_python
from integration.peers.process import free_port
from tests.waiting import wait_until

END_S = 60
WORDS = (
    "etcdcore --help",
    "etcdcore --version",
    "etcdcore serve --help",
    "etcdcore completion bash",
    "etcdcore gateway --help",
    "etcdcore grpc-proxy start --help",
    "etcdcore snapshot status --help",
    "zkbridge --help",
    "zkbridge --version",
    "zkbridge serve --help",
    "zkbridge completion fish",
    "zkbridge config check --help",
    "zkbridge config check FILE",
)


@pytest.mark.parametrize("words", WORDS)
def test_a_command_whose_output_pipe_is_closed_prints_no_traceback(words: str, tmp_path: Path) -> None:
    path = tmp_path / "zoo.cfg"
    path.write_text(f"dataDir={tmp_path}\nclientPort=2181\n")
    command = [*our_python(), "-m", *words.replace("FILE", str(path)).split()]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert process.stdout is not None and process.stderr is not None
    process.stdout.close()
    said = process.stderr.read()
    process.stderr.close()
    assert process.wait(END_S) == 1
    assert said == ""


@pytest.mark.parametrize("stream", ["stdout", "stderr"])
def test_a_server_whose_log_pipe_is_closed_ends_without_a_traceback(stream: str, tmp_path: Path) -> None:
    """Like etcd, the server exits the first time that it fails to write a log line to the closed pipe."""
    url = f"http://127.0.0.1:{free_port()}"
    flags = ["--data-dir", f"{tmp_path}/d", "--listen-client-urls", url, "--advertise-client-urls", url]
    flags += ["--listen-peer-urls", f"http://127.0.0.1:{free_port()}", "--log-outputs", stream]
    command = [*our_python(), "-m", "etcdcore", *flags]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert process.stdout is not None and process.stderr is not None
    closed, kept = (process.stdout, process.stderr) if stream == "stdout" else (process.stderr, process.stdout)
    closed.close()
    said = kept.read()
    kept.close()
    assert process.wait(END_S) != 0
    assert "Traceback" not in said and "Exception ignored" not in said


@pytest.mark.parametrize("delay_s", [0.03, 0.1, 0.3, 1.5])
@pytest.mark.parametrize("command", ["etcdcore", "zkbridge serve"])
def test_an_interrupt_at_any_moment_is_no_traceback(command: str, delay_s: float, tmp_path: Path) -> None:
    """The interrupt may arrive while modules load, while the store opens, or later.

    A traceback from Python's own startup, or from the call of `main` itself, cannot be prevented and is tolerated.
    """
    port, other = free_port(), free_port()
    if command == "etcdcore":
        url = f"http://127.0.0.1:{port}"
        flags = ["--listen-client-urls", url, "--advertise-client-urls", url]
        flags += ["--listen-peer-urls", f"http://127.0.0.1:{other}"]
    else:
        flags = ["--client-addr", f"127.0.0.1:{port}"]
    words = [*our_python(), "-m", *command.split(), "--data-dir", f"{tmp_path}/d", *flags]
    process = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    time.sleep(delay_s)
    process.send_signal(signal.SIGINT)
    said = process.communicate(timeout=END_S)[0]
    assert not re.search(r'__main__\.py", line \d+, in main\n(?! *def main)', said), said


def _is_listening(port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


@pytest.mark.parametrize(("command", "status"), [("etcdcore serve", -signal.SIGTERM), ("zkbridge serve", 0)])
def test_a_log_on_a_full_disk_does_not_end_a_server(command: str, status: int, tmp_path: Path) -> None:
    """The text log may be on the same full disk as the data.

    The expected statuses differ, because etcdcore, like etcd, ends by raising the signal that stopped it.
    """
    port, peer_port = free_port(), free_port()
    flags = ["--client-addr", f"127.0.0.1:{port}"]
    if command == "etcdcore serve":
        url = f"http://127.0.0.1:{port}"
        flags = ["--listen-client-urls", url, "--advertise-client-urls", url]
        flags += ["--listen-peer-urls", f"http://127.0.0.1:{peer_port}"]
    words = [*our_python(), "-m", *command.split(), "--data-dir", f"{tmp_path}/d", *flags]
    # This variable would hide the buffered output that Python flushes at exit.
    buffered = {name: value for name, value in os.environ.items() if name != "PYTHONUNBUFFERED"}
    with open("/dev/full", "w") as full:
        process = subprocess.Popen(words, stdout=full, stderr=full, env=buffered)
    try:
        wait_until(lambda: _is_listening(port), END_S, "it serves")
        process.send_signal(signal.SIGTERM)
        assert process.wait(END_S) == status
    finally:
        process.kill()
        process.wait()


def test_a_server_whose_reader_left_later_still_stops(tmp_path: Path) -> None:
    url = f"http://127.0.0.1:{free_port()}"
    flags = ["--data-dir", f"{tmp_path}/d", "--listen-client-urls", url, "--advertise-client-urls", url]
    command = [*our_python(), "-m", "etcdcore", *flags, "--listen-peer-urls", f"http://127.0.0.1:{free_port()}"]
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    assert process.stderr is not None
    try:
        for line in process.stderr:
            if "serving client traffic" in line:
                break
        process.stderr.close()
        process.send_signal(signal.SIGTERM)
        assert process.wait(END_S) != 0
    finally:
        process.kill()
        process.wait()
