"""Runs a compose file as a project, through pytest-docker's executor.

Every project has its own name, networks, volumes and ports, so test runs can overlap. A project is removed when its
block ends. `sweep` removes the projects of test runs that were killed.

Debian has Compose version 1, so features of version 2, such as `up --wait`, are not used.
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
    """A compose project made of one or more files. `environment` holds the values of the variables in those files."""

    def __init__(self, engine: Engine, files: Sequence[Path], name: str, environment: Mapping[str, str]) -> None:
        self.engine = engine
        self.name = name
        self.files = [str(file) for file in files]
        self.environment = dict(environment)

    def command(self, changes: Mapping[str, str]) -> str:
        """Returns the shell command that calls compose, with `changes` overriding the project's variables."""
        environment = {**self.environment, **changes}
        variables = " ".join(shlex.quote(f"{key}={value}") for key, value in environment.items())
        return f"env {variables} {shlex.join(self.engine.compose)}"

    def compose(self, words: str, **changes: str) -> str:
        """Runs a compose command and returns its output. Fails unless the exit status is 0."""
        output: bytes = DockerComposeExecutor(self.command(changes), self.files, self.name).execute(words)
        return output.decode(errors="replace")

    @property
    def network(self) -> str:
        """The name of the Docker network that the project's services share."""
        return f"{self.name}_default"

    def up(self, *services: str) -> None:
        """Starts the given services, or all, and waits until they are healthy."""
        self.compose(f"up -d {' '.join(services)}")
        for service in services or self.services():
            self.wait_healthy(service)

    def services(self) -> list[str]:
        """Returns the services that have a container, running or not."""
        shown = '{{.Label "com.docker.compose.service"}}'
        return self.engine("ps", "--all", "--filter", f"label={LABEL}={self.name}", "--format", shown).split()

    def container(self, service: str) -> str:
        """Returns the id of the service's container, running or not."""
        found = self.engine(
            "ps", "--all", "--quiet", "--filter", f"label={LABEL}={self.name}", "--filter", f"label={_label(service)}"
        ).split()
        assert len(found) == 1, f"{service} has {len(found)} containers"
        return found[0]

    def state(self, service: str) -> dict[str, object]:
        """Returns the `State` of the service's container from `docker inspect`: Status, ExitCode, Health and so on."""
        text = self.engine("inspect", "--format", "{{json .State}}", self.container(service))
        state: dict[str, object] = json.loads(text)
        return state

    def wait_healthy(self, service: str) -> None:
        """Waits until the service runs and its health check, if it has one, passes."""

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
        """Waits until the service's container exits, and returns its exit status."""
        wait_until(lambda: self.state(service)["Status"] == "exited", HEALTHY_TIMEOUT_S, f"{service} ends")
        status = self.state(service)["ExitCode"]
        assert isinstance(status, int)
        return status

    def logs(self, service: str) -> str:
        """Returns the output of the service's current container."""
        done = self.engine.run("logs", self.container(service))
        return done.stdout + done.stderr

    def ask(self, service: str, *words: str, user: str = "", timeout_s: float = 120) -> str:
        """Runs a command in the service's container and returns its output."""
        flags = ["--user", user] if user else []
        return self.engine("exec", *flags, self.container(service), *words, timeout_s=timeout_s)

    def run_client(self, image: str, *words: str, stdin: bytes | None = None, timeout_s: float = 120) -> str:
        """Runs a command in a new container on the project's network, and returns its output."""
        return self.engine(*self.client_arguments(image, *words), stdin=stdin, timeout_s=timeout_s)

    def client_arguments(self, image: str, *words: str) -> Sequence[str]:
        """Returns the docker arguments that run a command in a new container on the project's network."""
        entry = ["--entrypoint", words[0]]
        return ("run", "--rm", "--interactive", "--network", self.network, *self._labels(), *entry, image, *words[1:])

    @contextmanager
    def background_client(self, image: str, *words: str) -> Iterator[str]:
        """Runs a background container on the project's network during the block, and yields its id."""
        flags = ["--detach", "--network", self.network, *self._labels(), "--entrypoint", words[0]]
        container = self.engine("run", *flags, image, *words[1:])
        try:
            yield container
        finally:
            self.engine.run("rm", "--force", "--volumes", container)

    def _labels(self) -> list[str]:
        # With this label the container is removed together with the project.
        return ["--label", f"{LABEL}={self.name}"]


def _label(service: str) -> str:
    return f"com.docker.compose.service={service}"


@contextmanager
def project(engine: Engine, file: Path, environment: Mapping[str, str], *on_top: Path) -> Iterator[Project]:
    """Creates a project with a unique name, without starting it. Removes all its resources at the end."""
    name = f"{PREFIX}{os.getpid()}-{file.stem.replace('_', '-')}"
    made = Project(engine, (file, *on_top), name, environment)
    cleanup = [f"down --volumes --remove-orphans --timeout {STOP_TIMEOUT_S}"]
    # pytest-docker does not clean up after a failed setup, so the caller starts the services inside the block.
    with get_docker_services(made.command({}), made.files, name, [], cleanup):
        try:
            yield made
        finally:
            _remove_containers(engine, name)


def sweep(engine: Engine) -> None:
    """Removes the containers, networks and volumes of test processes that no longer exist."""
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
    """Removes all containers of the project. Extra client containers would keep its network from being removed."""
    left = engine("ps", "--all", "--quiet", "--filter", f"label={LABEL}={name}").split()
    if left:
        engine.run("rm", "--force", "--volumes", *left)
