"""Runs one container of our image with `docker run`, to test how the image handles variables and arguments."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

from integration.compose.harness.engine import Engine
from integration.compose.harness.project import LABEL, PREFIX
from integration.peers.process import ask_four_letters
from tests.waiting import wait_until

TIMEOUT_S = 180.0


class Container:
    """A container that is running or has exited."""

    def __init__(self, engine: Engine, identity: str) -> None:
        self.engine = engine
        self.identity = identity

    def port(self, inside: int) -> int:
        """Returns the host port that is published for a container port."""
        return int(self.engine("port", self.identity, str(inside)).splitlines()[0].rpartition(":")[2])

    def ask(self, word: str) -> str:
        """Retries a four-letter word until the server replies, and returns the reply."""
        port = self.port(2181)
        answers: list[str] = []

        def answered() -> bool:
            answers.append(ask_four_letters(port, word))
            return bool(answers[-1])

        wait_until(answered, TIMEOUT_S, f"an answer to {word}; the log says {self.logs()[-2000:]}")
        return answers[-1]

    def logs(self) -> str:
        """Returns the container's stdout and stderr."""
        done = self.engine.run("logs", self.identity)
        return done.stdout + done.stderr

    def wait_ended(self) -> int:
        """Waits until the container exits, and returns its exit status."""
        return int(self.engine("wait", self.identity, timeout_s=TIMEOUT_S))


@contextmanager
def container(
    engine: Engine,
    image: str,
    environment: Mapping[str, str],
    flags: Sequence[str] = (),
    words: Sequence[str] = (),
) -> Iterator[Container]:
    """Runs a container with port 2181 published. Removes it and its volumes at the end."""
    variables = [part for key, value in environment.items() for part in ("--env", f"{key}={value}")]
    label = ["--label", f"{LABEL}={PREFIX}{os.getpid()}-container"]
    made = engine("run", "--detach", "--publish", "127.0.0.1::2181", *label, *variables, *flags, image, *words)
    try:
        yield Container(engine, made)
    finally:
        engine.run("rm", "--force", "--volumes", made)
