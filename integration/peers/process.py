"""A child process with its output in a file, and the waiting that goes with it."""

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
"""So many processes never choose the same port: pytest's workers, and one for whoever is none."""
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
    """Those of this process that are not kept, in a random order, round and round."""
    worker = os.environ.get("PYTEST_XDIST_WORKER", "").removeprefix("gw")
    lane = int(worker) + 1 if worker else 0
    ports = list(range(SERVER_PORTS[0] + lane % PORT_LANES, SERVER_PORTS[1], PORT_LANES))
    random.SystemRandom().shuffle(ports)
    return (port for port in itertools.cycle(ports) if port not in _kept_ports)


def free_port() -> int:
    """A loopback port that nobody listens on at the moment, and that nobody else is given for a long time.

    Its server may be yet to start, or stopped to come back. Not one of those that the system gives to outgoing
    connections: a client that knocks on its stopped server's port would now and then be given that very port, connect
    to itself and keep the server from coming back.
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
    """The ports that `free_port` has given so far are never given again."""
    _kept_ports.update(_given_ports)


def has_ended(pid: int) -> bool:
    """Also true of an orphan for which nobody waits."""
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def ask_four_letters(port: int, word: str, timeout_s: float = 30.0, host: str = "127.0.0.1") -> str:
    """What a server answers to a four-letter word; empty if nobody answers."""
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
        """The process id; only while it runs."""
        assert self.process is not None, "not started"
        return self.process.pid

    def is_running(self) -> bool:
        """Whether the process lives."""
        return self.process is not None and self.process.poll() is None

    def exit_status(self) -> int | None:
        """The status once the process has ended; minus the signal's number if one has ended it."""
        return None if self.process is None else self.process.poll()

    def spawn(self) -> None:
        """Start the process; its output is appended to the log."""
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
        """kill -9, and wait for the end."""
        self._end(signal.SIGKILL)

    def terminate(self) -> int:
        """SIGTERM; the exit status. A process that doesn't end in time is killed, and that is an error."""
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
        """Everything the process wrote so far, over all its starts, but for a line that it is still writing."""
        text = self._log()
        return text[: text.rfind("\n") + 1]

    def log_tail(self, size: int = 4000) -> str:
        """The end of the log, for messages."""
        return self._log()[-size:]

    def _log(self) -> str:
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""


class ServerUnderTest(ABC):
    """A server that is a child process; it runs for the time of a `with` and is killed at the end."""

    child: ChildProcess

    @abstractmethod
    def start(self) -> None:
        """Start and wait until it serves."""

    def stop(self) -> int:
        """SIGTERM and wait; the exit status."""
        return self.child.terminate()

    def kill(self) -> None:
        """kill -9 and wait."""
        self.child.kill()

    def restart(self) -> None:
        """Stop if it runs, start on the same data and ports."""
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
