"""Measures the container image's size, and the time from `docker run` to the first reply to a kazoo client.

python -m integration.bench.image [--image zkbridge:dev] [--rounds 5]

DOCKER_HOST selects the engine that has the image. `--image zookeeper:3.9` measures ZooKeeper's image for comparison.
"""

from __future__ import annotations

import argparse
import socket
import statistics
import subprocess
import time

from kazoo.client import KazooClient
from kazoo.handlers.threading import KazooTimeoutError

ANSWER_LIMIT_S = 120.0
POLL_S = 0.005
ADDRESS = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"


def docker(*arguments: str) -> str:
    """Runs a docker command and returns its output."""
    done = subprocess.run(["docker", *arguments], capture_output=True, text=True, check=True)
    return done.stdout.strip()


def time_to_answer(image: str) -> float:
    """Starts a container on a fresh volume, and returns the seconds until a new session gets its first reply."""
    began_s = time.monotonic()
    container = docker("run", "--detach", "--rm", image)
    try:
        host = docker("inspect", "--format", ADDRESS, container)
        while time.monotonic() - began_s < ANSWER_LIMIT_S:
            try:
                # Wait for the port first, or the measurement would include kazoo's retry delays.
                socket.create_connection((host, 2181), timeout=1).close()
            except OSError:
                time.sleep(POLL_S)
                continue
            # A starting server may close its first connections. By default kazoo would then give up, and `start` would
            # wait for its timeout.
            retry = {"max_tries": -1, "delay": POLL_S, "backoff": 1}
            client = KazooClient(f"{host}:2181", connection_retry=retry)
            try:
                client.start(timeout=10)
                client.get_children("/")
                return time.monotonic() - began_s
            except KazooTimeoutError:
                continue
            finally:
                client.stop()
                client.close()
        raise SystemExit(f"{image} did not answer within {ANSWER_LIMIT_S:.0f} s")
    finally:
        docker("rm", "--force", "--volumes", container)


def main() -> int:
    """Prints the image's size and its median startup time."""
    parser = argparse.ArgumentParser(prog="python -m integration.bench.image")
    parser.add_argument("--image", default="zkbridge:dev")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    size = int(docker("image", "inspect", "--format", "{{.Size}}", options.image))
    print(f"{options.image}: {size / 1e6:.0f} MB")
    times = [time_to_answer(options.image) for _ in range(options.rounds)]
    shown = ", ".join(f"{seconds:.2f}" for seconds in times)
    print(f"from docker run to the first reply: {statistics.median(times):.2f} s, the median of {shown}")
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
