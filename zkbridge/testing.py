"""Runs a real server for the tests of other projects, as a pytest fixture or a context manager.

    def test_something(zkbridge_server):
        client = KazooClient(zkbridge_server.hosts)

    with running_server() as server:
        ...

The server runs in its own process on a free port of 127.0.0.1, with a temporary data directory. Importing this module
starts nothing; pytest loads it as the plugin `zkbridge`. Only the fixture needs pytest.
"""

import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final

__all__ = [
    "START_TIMEOUT_S",
    "STOP_TIMEOUT_S",
    "RunningServer",
    "ServerDidNotStart",
    "ask_four_letter_word",
    "running_server",
]

START_TIMEOUT_S: Final = 60.0
STOP_TIMEOUT_S: Final = 30.0
_START_ATTEMPTS: Final = 3
_POLL_S: Final = 0.02
_ANSWER_TIMEOUT_S: Final = 5.0
_LOG_TAIL_BYTES: Final = 4000


class ServerDidNotStart(Exception):
    """The server exited or did not answer in time. The message includes the last lines of the server's log."""


class RunningServer:
    """A zkbridge server in a child process, for tests.

    `flags` are options of `zkbridge serve` without the leading dashes, as in {"tick-time": "200"}.
    """

    def __init__(self, directory: Path, flags: Mapping[str, str] | None = None, config: Path | None = None) -> None:
        self.data_dir: Final = directory / "data"
        self.log_path: Final = directory / "server.log"
        self._flags: Final = dict(flags or {})
        self._config: Final = config
        self._process: subprocess.Popen[bytes] | None = None
        self.port = 0

    @property
    def hosts(self) -> str:
        """The server's `host:port`, as a ZooKeeper client's connection string."""
        return f"127.0.0.1:{self.port}"

    @property
    def pid(self) -> int:
        """The process id of the server."""
        assert self._process is not None, "the server was not started"
        return self._process.pid

    def start(self) -> None:
        """Starts the server process and waits until it accepts clients. Raises ServerDidNotStart."""
        for attempt in range(_START_ATTEMPTS):
            # The port is kept over a restart, so that clients find the server again.
            port = self.port or _free_port()
            self._spawn(port)
            if self._wait_serving(port):
                self.port = port
                return
            # Retry only if another process took the free port before the server could bind it.
            if self.port or attempt == _START_ATTEMPTS - 1 or "in use" not in self.log_tail():
                break
        self.kill()
        raise ServerDidNotStart(f"zkbridge did not start within {START_TIMEOUT_S} s; its log ends:\n{self.log_tail()}")

    def _spawn(self, port: int) -> None:
        command = [sys.executable, "-m", "zkbridge", "serve", "--data-dir", str(self.data_dir)]
        command += ["--client-addr", f"127.0.0.1:{port}"]
        if self._config is not None:
            command += ["--config", str(self._config)]
        for name, value in self._flags.items():
            command += [f"--{name}", value] if value else [f"--{name}"]
        # The server must not inherit settings from the caller's environment.
        from zkbridge.config.launch.jvm_flags import VARIABLES

        settings = ("ZKBRIDGE_", "ZOO", "ALLOW_", *VARIABLES)
        environment = {name: value for name, value in os.environ.items() if not name.startswith(settings)}
        with self.log_path.open("ab") as log:
            self._process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment, start_new_session=True
            )

    def _wait_serving(self, port: int) -> bool:
        assert self._process is not None
        deadline = time.monotonic() + START_TIMEOUT_S
        while time.monotonic() < deadline:
            if self._process.poll() is not None:
                return False
            if "Mode:" in ask_four_letter_word(port, "srvr"):
                return True
            time.sleep(_POLL_S)
        return False

    def stop(self) -> int:
        """Sends SIGTERM if the server is running, waits for it to exit and returns its exit status."""
        process = self._process
        assert process is not None, "the server was not started"
        if process.poll() is None:
            process.send_signal(signal.SIGTERM)
        try:
            return process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self.kill()
            raise

    def kill(self) -> None:
        """Kills the server with SIGKILL, to simulate a crash."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def restart(self) -> None:
        """Stops the server gracefully and starts it again with the same data and port."""
        self.stop()
        self.start()

    def log_tail(self) -> str:
        """Returns the last few kilobytes of the server's log."""
        if not self.log_path.exists():
            return ""
        return self.log_path.read_bytes()[-_LOG_TAIL_BYTES:].decode("utf-8", "replace")


def ask_four_letter_word(port: int, word: str) -> str:
    """Sends a four-letter word to a server on 127.0.0.1. Returns its reply, or "" if the connection fails."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=_ANSWER_TIMEOUT_S) as connection:
            connection.sendall(word.encode())
            parts: list[bytes] = []
            while part := connection.recv(65536):
                parts.append(part)
            return b"".join(parts).decode("utf-8", "replace")
    except OSError:
        return ""  # Not listening yet, or going down: the caller polls.


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
        return port


@contextmanager
def running_server(flags: Mapping[str, str] | None = None, config: Path | None = None) -> Iterator[RunningServer]:
    """Starts a server with an empty tree and stops it when the block ends. Raises ServerDidNotStart."""
    with tempfile.TemporaryDirectory(prefix="zkbridge-") as directory:
        server = RunningServer(Path(directory), flags, config)
        server.start()
        try:
            yield server
        finally:
            server.stop()


try:
    import pytest
except ModuleNotFoundError:
    pass  # pytest is not a dependency of the package, and without it there is no use for a fixture.
else:
    __all__ += ["zkbridge_server"]

    @pytest.fixture
    def zkbridge_server() -> Iterator[RunningServer]:
        """A fresh zkbridge server, for one test."""
        with running_server() as server:
            yield server
