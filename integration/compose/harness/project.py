"""A compose file that runs: its services are started, asked, killed, cut off and thrown away.

pytest-docker's executor speaks with compose. Every project has a name, networks, volumes and ports of its own, so that
suites may run beside each other; whatever happens in its block, nothing of it is left afterwards. What a suite left
that was killed itself is thrown away by the next one (`sweep`).

A command that only compose version 2 has (`up --wait`) is not used: Debian's is version 1.
"""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from pytest_docker.plugin import DockerComposeExecutor, get_docker_services

from integration.compose.harness.engine import Engine
from tests.waiting import wait_until

COMPOSE_FILES = Path(__file__).parents[3] / "docker" / "compose"
TEST_FILES = Path(__file__).parents[1] / "files"
PREFIX = "zkbridge-suite-"
HEALTHY_TIMEOUT_S = 300.0
STOP_TIMEOUT_S = 60
LABEL = "com.docker.compose.project"


class Project:
    """One running compose file, with those that were put on top of it. `environment` fills their variables."""

    def __init__(self, engine: Engine, files: Sequence[Path], name: str, environment: Mapping[str, str]) -> None:
        self.engine = engine
        self.name = name
        self.files = [str(file) for file in files]
        self.environment = dict(environment)

    def command(self, changes: Mapping[str, str]) -> str:
        """How compose is called. `changes`: what the variables are this time."""
        environment = {**self.environment, **changes}
        variables = " ".join(shlex.quote(f"{key}={value}") for key, value in environment.items())
        return f"env {variables} {shlex.join(self.engine.compose)}"

    def compose(self, words: str, **changes: str) -> str:
        """What one compose command printed; it fails on any other exit status than 0."""
        output: bytes = DockerComposeExecutor(self.command(changes), self.files, self.name).execute(words)
        return output.decode(errors="replace")

    @property
    def network(self) -> str:
        """The network that its services share."""
        return f"{self.name}_default"

    def up(self, *services: str) -> None:
        """Starts them, or all, and waits until those with a health check are healthy."""
        self.compose(f"up -d {' '.join(services)}")
        for service in services or self.services():
            self.wait_healthy(service)

    def services(self) -> list[str]:
        """Those that run or have run."""
        shown = '{{.Label "com.docker.compose.service"}}'
        return self.engine("ps", "--all", "--filter", f"label={LABEL}={self.name}", "--format", shown).split()

    def container(self, service: str) -> str:
        """The id of its container, whether it runs or not."""
        found = self.engine(
            "ps", "--all", "--quiet", "--filter", f"label={LABEL}={self.name}", "--filter", f"label={_label(service)}"
        ).split()
        assert len(found) == 1, f"{service} has {len(found)} containers"
        return found[0]

    def state(self, service: str) -> dict[str, object]:
        """What the engine knows of its container: Status, ExitCode, Health, …"""
        text = self.engine("inspect", "--format", "{{json .State}}", self.container(service))
        state: dict[str, object] = json.loads(text)
        return state

    def wait_healthy(self, service: str) -> None:
        """Until its health check says so; a service without one need only run."""

        def is_healthy() -> bool:
            state = self.state(service)
            health = state.get("Health")
            return state["Status"] == "running" and (not isinstance(health, dict) or health["Status"] == "healthy")

        try:
            wait_until(is_healthy, HEALTHY_TIMEOUT_S, f"{service} of {self.name} is healthy")
        except AssertionError as error:
            end = self.logs(service)[-4000:]
            raise AssertionError(f"{error}; {self.state(service)}; its log ends:\n{end}") from None

    def wait_ended(self, service: str) -> int:
        """Its exit status, once it has ended."""
        wait_until(lambda: self.state(service)["Status"] == "exited", HEALTHY_TIMEOUT_S, f"{service} ends")
        status = self.state(service)["ExitCode"]
        assert isinstance(status, int)
        return status

    def logs(self, service: str) -> str:
        """Everything that its present container has written."""
        done = self.engine.run("logs", self.container(service))
        return done.stdout + done.stderr

    def ask(self, service: str, *words: str, user: str = "", timeout_s: float = 120) -> str:
        """What a command in its container printed."""
        flags = ["--user", user] if user else []
        return self.engine("exec", *flags, self.container(service), *words, timeout_s=timeout_s)

    def run_beside(self, image: str, *words: str, stdin: bytes | None = None, timeout_s: float = 120) -> str:
        """What a container of its own on the same network printed: a client that knows services by their names."""
        return self.engine(*self.beside(image, *words), stdin=stdin, timeout_s=timeout_s)

    def beside(self, image: str, *words: str) -> Sequence[str]:
        """The words of `docker` that run such a container."""
        entry = ["--entrypoint", words[0]]
        return ("run", "--rm", "--interactive", "--network", self.network, *self._labels(), *entry, image, *words[1:])

    @contextmanager
    def staying_beside(self, image: str, *words: str) -> Iterator[str]:
        """Such a container that goes on beside the block; its id."""
        flags = ["--detach", "--network", self.network, *self._labels(), "--entrypoint", words[0]]
        container = self.engine("run", *flags, image, *words[1:])
        try:
            yield container
        finally:
            self.engine.run("rm", "--force", "--volumes", container)

    def _labels(self) -> list[str]:
        # So that they are swept with the rest.
        return ["--label", f"{LABEL}={self.name}"]


def _label(service: str) -> str:
    return f"com.docker.compose.service={service}"


@contextmanager
def project(engine: Engine, file: Path, environment: Mapping[str, str], *on_top: Path) -> Iterator[Project]:
    """The file under a name of its own; nothing is started yet, and nothing is left at the end."""
    name = f"{PREFIX}{os.getpid()}-{file.stem.replace('_', '-')}"
    made = Project(engine, (file, *on_top), name, environment)
    cleanup = [f"down --volumes --remove-orphans --timeout {STOP_TIMEOUT_S}"]
    # Its set-up is outside of its clean-up, so the start is ours.
    with get_docker_services(made.command({}), made.files, name, [], cleanup):
        try:
            yield made
        finally:
            _remove_containers(engine, name)


def sweep(engine: Engine) -> None:
    """Throws away what suites left whose process is gone."""
    names = set(engine("ps", "--all", "--format", f'{{{{.Label "{LABEL}"}}}}').split())
    for kind in ("network", "volume"):
        names |= set(engine(kind, "ls", "--format", f'{{{{.Label "{LABEL}"}}}}').split())
    for name in names:
        pid = name.removeprefix(PREFIX).partition("-")[0]
        if not name.startswith(PREFIX) or Path(f"/proc/{pid}").exists():
            continue
        _remove_containers(engine, name)
        for kind in ("network", "volume"):
            left = engine(kind, "ls", "--quiet", "--filter", f"label={LABEL}={name}").split()
            if left:
                engine.run(kind, "rm", *left)


def _remove_containers(engine: Engine, name: str) -> None:
    """Those that run beside its services hold the network."""
    left = engine("ps", "--all", "--quiet", "--filter", f"label={LABEL}={name}").split()
    if left:
        engine.run("rm", "--force", "--volumes", *left)
