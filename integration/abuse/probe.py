"""A well-behaved client in its own process, which reads and writes one znode and measures the latency.

`probing` starts it as `python -m integration.abuse.probe PORT`. It runs until its standard input is closed, and then
prints one line of JSON.
"""

from __future__ import annotations

import json
import os
import select
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from integration.abuse.connection import RawConnection, get_data, set_data
from integration.conformance.client.frame_socket import Closed
from integration.peers.process import ask_four_letters
from integration.peers.servers import ZooKeeperServer
from tests.waiting import wait_until

REPOSITORY = Path(__file__).resolve().parents[2]
PROBE_PATH = b"/zookeeper"
"""A znode that always exists, so that the probe need not create one."""
PAUSE_S = 0.003
START_TIMEOUT_S = 60.0
STALL_TIMEOUT_S = 30.0
"""The probe client reports an error if a reply takes this long. The limit allows for a heavily loaded machine."""


@dataclass(frozen=True, slots=True)
class Report:
    """The errors and latencies that the probe observed."""

    answers: int
    errors: list[str]
    median_ms: float
    p99_ms: float
    max_ms: float


def measure(port: int) -> Report:
    """Alternates setData and getData until standard input is closed."""
    latencies_ms: list[float] = []
    errors: list[str] = []
    with RawConnection(port) as connection:
        connection.open_session()
        connection.socket.settimeout(STALL_TIMEOUT_S)
        print("ready", flush=True)
        number = 0
        try:
            while not select.select([sys.stdin], [], [], PAUSE_S)[0]:
                number += 1
                value = b"%d" % number
                for frame in (set_data(number, PROBE_PATH, value), get_data(number, PROBE_PATH)):
                    start = time.perf_counter()
                    error, body = connection.call(frame)
                    latencies_ms.append((time.perf_counter() - start) * 1000)
                    if error:
                        errors.append(f"error {error} after {number} rounds")
                if body[4 : 4 + len(value)] != value:
                    errors.append(f"read {body[:20]!r} after writing {value!r}")
        except Closed:
            errors.append(f"closed after {number} rounds")
        except TimeoutError:
            errors.append(f"no answer after {number} rounds")
    latencies_ms.sort()
    if not latencies_ms:
        return Report(0, errors, 0.0, 0.0, 0.0)
    return Report(
        len(latencies_ms),
        errors,
        latencies_ms[len(latencies_ms) // 2],
        latencies_ms[len(latencies_ms) * 99 // 100],
        latencies_ms[-1],
    )


@contextmanager
def probing(port: int) -> Iterator[list[Report]]:
    """Runs a well-behaved client during a `with` block. The client's report is added to the yielded list at the end."""
    reports: list[Report] = []
    process = subprocess.Popen(
        [sys.executable, "-m", "integration.abuse.probe", str(port)],
        cwd=REPOSITORY,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert process.stdin is not None and process.stdout is not None
    try:
        assert process.stdout.readline() == "ready\n", "the probe does not start"
        yield reports
        process.stdin.close()
        reports.append(Report(**json.loads(process.stdout.readline())))
    finally:
        process.kill()
        process.wait()
        process.stdout.close()


@contextmanager
def watch_over(server: ZooKeeperServer) -> Iterator[None]:
    """Runs a well-behaved client during the block, and fails if that client gets an error or a timeout.

    Checks the server's health after the block.
    """
    with probing(server.port) as reports:
        yield
    (report,) = reports
    check_healthy(server)
    if "ZKBRIDGE_ABUSE_REPORT" in os.environ:
        print(f"\nprobe: {report}", file=sys.stderr)
    assert not report.errors, f"another client noticed: {report}"
    assert report.answers > 0, "the probe got no reply"


def check_healthy(server: ZooKeeperServer) -> None:
    """Checks that the server is running, answers ruok, and has logged no error."""
    assert server.child.is_running(), f"the server has died; log:\n{server.child.log_tail()}"
    wait_until(lambda: ask_four_letters(server.port, "ruok") == "imok", START_TIMEOUT_S, "ruok is answered")
    log = server.child.log_text()
    if "org.apache.zookeeper" not in " ".join(server.child.command):  # ZooKeeper logs a trace for each bad packet.
        for sign in ("Traceback", '"level": "error"', '"level": "critical"'):
            assert sign not in log, f"{sign} in the log:\n{log[max(0, log.index(sign) - 2000) :][:6000]}"


if __name__ == "__main__":
    seen = measure(int(sys.argv[1]))
    print(json.dumps({name: getattr(seen, name) for name in Report.__slots__}), flush=True)
