"""Runs servers as child processes with their output in a file, and allocates their ports."""

from __future__ import annotations

import atexit
import itertools
import os
import random
import signal
import socket
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path
from types import TracebackType
from typing import Self

import psutil

TERMINATE_TIMEOUT_S = 90.0
SERVER_PORTS = (12000, 30000)
PORT_LANES = 8
"""The number of disjoint sets of ports: one for each pytest worker, and one for a process that is no worker."""
_alive: list[subprocess.Popen[bytes]] = []
_given_ports: set[int] = set()
_kept_ports: set[int] = set()


def _end_all() -> None:
    for process in _alive:
        if process.poll() is None:
            process.kill()


atexit.register(_end_all)


@cache
def _own_ports() -> Iterator[int]:
    """Cycles in random order through this process's ports, and skips the reserved ones."""
    worker = os.environ.get("PYTEST_XDIST_WORKER", "").removeprefix("gw")
    lane = int(worker) + 1 if worker else 0
    ports = list(range(SERVER_PORTS[0] + lane % PORT_LANES, SERVER_PORTS[1], PORT_LANES))
    random.SystemRandom().shuffle(ports)
    return (port for port in itertools.cycle(ports) if port not in _kept_ports)


def free_port() -> int:
    """Returns a loopback port that is free now and is not returned again for a long time.

    So a server may start on the port later, or be stopped and restarted. The port is outside the kernel's ephemeral
    range. Otherwise a client that retries a stopped server could get that same port, connect to itself and block the
    restart.
    """
    for port in itertools.islice(_own_ports(), 100):
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            _given_ports.add(port)
            return port
    raise AssertionError(f"no free port among a hundred of {SERVER_PORTS}")


def keep_given_ports() -> None:
    """Reserves the ports that `free_port` has returned so far, so that it never returns them again."""
    _kept_ports.update(_given_ports)


def has_ended(pid: int) -> bool:
    """Returns whether the process has exited. A zombie counts as exited."""
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def ask_four_letters(port: int, word: str, timeout_s: float = 30.0, host: str = "127.0.0.1") -> str:
    """Returns the server's reply to a four-letter word, or an empty string if the connection fails."""
    try:
        with socket.create_connection((host, port), timeout=timeout_s) as conn:
            conn.sendall(word.encode())
            chunks: list[bytes] = []
            while chunk := conn.recv(65536):
                chunks.append(chunk)
            return b"".join(chunks).decode(errors="replace")
    except OSError:
        return ""


class ChildProcess:
    """One server process that can be killed, stopped and started again with the same command."""

    def __init__(self, command: Sequence[str], log_path: Path, environment: Mapping[str, str] | None = None) -> None:
        self.command = list(command)
        self.log_path = log_path
        self.environment = dict(environment or {})
        self.process: subprocess.Popen[bytes] | None = None

    @property
    def pid(self) -> int:
        """The process id. Available only while the process runs."""
        assert self.process is not None, "not started"
        return self.process.pid

    def is_running(self) -> bool:
        """Returns whether the process is running."""
        return self.process is not None and self.process.poll() is None

    def exit_status(self) -> int | None:
        """Returns the exit status, the negated number of the signal that ended the process, or None before it ends."""
        return None if self.process is None else self.process.poll()

    def spawn(self) -> None:
        """Starts the process and appends its output to the log."""
        assert not self.is_running(), "already running"
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                self.command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                env={**os.environ, **self.environment},
            )
        _alive.append(self.process)

    def kill(self) -> None:
        """Sends SIGKILL and waits for the process to exit."""
        self._end(signal.SIGKILL)

    def terminate(self) -> int:
        """Sends SIGTERM and returns the exit status. Kills the process and fails if it does not exit in time."""
        return self._end(signal.SIGTERM)

    def _end(self, number: signal.Signals) -> int:
        process = self.process
        if process is None:
            return 0
        if process.poll() is None:
            process.send_signal(number)
        try:
            status = process.wait(TERMINATE_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            raise AssertionError(f"pid {process.pid} did not end on {number.name}; log:\n{self.log_tail()}") from None
        finally:
            self.process = None
            if process in _alive:
                _alive.remove(process)
        return status

    def log_text(self) -> str:
        """Returns the complete lines that the process has written, over all its starts."""
        text = self._log()
        return text[: text.rfind("\n") + 1]

    def log_tail(self, size: int = 4000) -> str:
        """Returns the end of the log, for failure messages."""
        return self._log()[-size:]

    def _log(self) -> str:
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""


class ServerUnderTest(ABC):
    """A server in a child process. A `with` block starts it, and kills it at the end."""

    child: ChildProcess

    @abstractmethod
    def start(self) -> None:
        """Starts the server and waits until it serves."""

    def stop(self) -> int:
        """Sends SIGTERM and returns the exit status."""
        return self.child.terminate()

    def kill(self) -> None:
        """Sends SIGKILL and waits for the server to exit."""
        self.child.kill()

    def restart(self) -> None:
        """Stops the server if it is running, and starts it on the same data and ports."""
        if self.child.is_running():
            self.stop()
        self.start()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if error is not None:
            print(f"the end of {type(self).__name__}'s log:\n{self.child.log_tail()}")
        self.child.kill()
