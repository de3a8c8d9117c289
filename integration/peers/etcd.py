"""Runs a real etcd or etcdcore behind one interface, and wraps etcdctl."""

from __future__ import annotations

import os
import re
import subprocess
from abc import abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Self

import grpc
import pytest

from etcdcore.pb import rpc_pb2 as pb
from integration.peers import golang
from integration.peers.build import our_python
from integration.peers.process import ChildProcess, ServerUnderTest, free_port
from tests.waiting import wait_until

START_TIMEOUT_S = 120.0
ANSWER_TIMEOUT_S = 5.0
COMMAND_TIMEOUT_S = 120
LONG_TIMEOUTS = ("--command-timeout=60s", "--dial-timeout=60s")
"""Longer timeouts for etcdctl. Its defaults are 5 s for a command and 2 s for connecting or logging in."""
CHECK_PERF_TIMEOUT_S = 120
# A read of the key "health" is how etcdctl checks that a member serves.
RANGE = "/etcdserverpb.KV/Range"
RANGE_REQUEST = b"\x0a\x06health"
STATUS = "/etcdserverpb.Maintenance/Status"
NOT_SERVING = (
    grpc.StatusCode.UNAVAILABLE,
    grpc.StatusCode.UNIMPLEMENTED,
    # The deadline passed, on the client or on the server.
    grpc.StatusCode.DEADLINE_EXCEEDED,
    grpc.StatusCode.CANCELLED,
)


@dataclass(frozen=True, slots=True)
class Certificates:
    """The TLS files of a client port: the CA, and the certificate and key of the server and optionally of a client."""

    authority: Path
    server_certificate: Path
    server_key: Path
    client_certificate: Path | None = None
    client_key: Path | None = None


class EtcdServer(ServerUnderTest):
    """An etcd v3 server on loopback ports, with its data and log in one folder.

    `flags` are etcd flags and follow those that this class sets. An existing data directory is opened as it is, so two
    servers can use the same one in sequence.
    """

    kind: str

    def __init__(
        self,
        folder: Path,
        flags: Sequence[str] = (),
        *,
        name: str = "default",
        data_dir: Path | None = None,
        certificates: Certificates | None = None,
        client_port: int | None = None,
        peer_port: int | None = None,
        initial_cluster: str | None = None,
        peer_scheme: str = "http",
    ) -> None:
        self.folder = folder
        folder.mkdir(parents=True, exist_ok=True)
        self.name = name
        self.data_dir = data_dir or folder / "data"
        self.certificates = certificates
        self.client_port = client_port or free_port()
        self.peer_port = peer_port or free_port()
        self.peer_scheme = peer_scheme
        command = [*self.program(), "--name", name, "--data-dir", str(self.data_dir)]
        command += ["--listen-client-urls", self.client_url, "--advertise-client-urls", self.client_url]
        command += ["--listen-peer-urls", self.peer_url, "--initial-advertise-peer-urls", self.peer_url]
        command += ["--initial-cluster", initial_cluster or f"{name}={self.peer_url}"]
        if certificates is not None:
            command += ["--cert-file", str(certificates.server_certificate)]
            command += ["--key-file", str(certificates.server_key)]
            if certificates.client_certificate is not None:
                command += ["--client-cert-auth", "--trusted-ca-file", str(certificates.authority)]
        self.child = ChildProcess([*command, *flags], folder / "server.log")

    @abstractmethod
    def program(self) -> list[str]:
        """Returns the command without its flags."""

    @property
    def address(self) -> str:
        """host:port for clients."""
        return f"127.0.0.1:{self.client_port}"

    @property
    def client_url(self) -> str:
        """The server's URL for clients."""
        return f"{'https' if self.certificates else 'http'}://{self.address}"

    @property
    def peer_url(self) -> str:
        """The server's URL for the other members of its cluster."""
        return f"{self.peer_scheme}://127.0.0.1:{self.peer_port}"

    def channel(self) -> grpc.Channel:
        """Opens a grpcio channel with its own connection. The caller closes it."""
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.max_receive_message_length", -1)]
        if self.certificates is None:
            return grpc.insecure_channel(self.address, options)
        files = self.certificates
        pair = (files.client_key, files.client_certificate)
        key, certificate = (path.read_bytes() if path is not None else None for path in pair)
        credentials = grpc.ssl_channel_credentials(files.authority.read_bytes(), key, certificate)
        return grpc.secure_channel(self.address, credentials, options)

    def start(self) -> None:
        self.child.spawn()
        self.wait_serving()

    def wait_serving(self) -> None:
        """Waits until the server responds and the cluster has set its storage version.

        etcd serves requests shortly before its leader sets the version, and on a busy machine that gap is long.
        """
        self.wait_answering()
        self._wait(self._has_versions, "has its versions")

    def wait_answering(self) -> None:
        """Waits until a linearizable read gets a response. An authentication error counts as one."""
        self._wait(lambda: self._ask(RANGE, RANGE_REQUEST) is not None, "answers")

    def _wait(self, condition: Callable[[], bool], what: str) -> None:
        try:
            wait_until(condition, START_TIMEOUT_S, f"{self.kind} {what}")
        except AssertionError as error:
            raise AssertionError(f"{error}; log:\n{self.child.log_tail()}") from None

    def _has_versions(self) -> bool:
        answer = self._ask(STATUS, b"")
        if answer is None:
            return False
        status = pb.StatusResponse.FromString(answer)
        return status.storageVersion.split(".")[:2] == status.version.split(".")[:2]

    def _ask(self, method: str, request: bytes) -> bytes | None:
        """Returns the response, empty bytes for an error response, or None if the server does not serve yet."""
        if not self.child.is_running():
            raise AssertionError(f"{self.kind} ended while starting")
        with self.channel() as channel:
            try:
                answer: bytes = channel.unary_unary(method)(request, timeout=ANSWER_TIMEOUT_S)
            except grpc.RpcError as error:
                return None if error.code() in NOT_SERVING else b""
        return answer


class RealEtcd(EtcdServer):
    """A real etcd server."""

    kind = "etcd"

    def program(self) -> list[str]:
        return [str(golang.install(golang.ETCD))]


class NextEtcd(EtcdServer):
    """etcd's next minor version, whose clients etcdcore must also serve."""

    kind = "etcd 3.7"

    def program(self) -> list[str]:
        return [str(golang.install(golang.ETCD_NEXT))]


class OldEtcd(EtcdServer):
    """An etcd release that is too old for zkbridge."""

    kind = "old etcd"

    def program(self) -> list[str]:
        return [str(golang.install(golang.ETCD_OLD))]

    def wait_serving(self) -> None:
        """Waits only for a response, because this release reports no storage version."""
        self.wait_answering()


class MinimumEtcd(OldEtcd):
    """The oldest release of etcd 3.5 that zkbridge accepts."""

    kind = "minimum etcd"

    def program(self) -> list[str]:
        return [str(golang.install(golang.ETCD_MINIMUM))]


class OurEtcd(EtcdServer):
    """etcdcore, as a user starts it."""

    kind = "etcdcore"

    def program(self) -> list[str]:
        return [*our_python(), "-m", "etcdcore", "serve"]


TARGETS: dict[str, type[EtcdServer]] = {"etcdcore": OurEtcd, "etcd": RealEtcd}


def target_names() -> list[str]:
    """Returns the kinds of server that single-server tests run on: both, or the one in ZKBRIDGE_TEST_ETCD."""
    target = os.environ.get("ZKBRIDGE_TEST_ETCD", "both")
    if target == "both":
        return list(TARGETS)
    if target not in TARGETS:
        pytest.fail(f"ZKBRIDGE_TEST_ETCD is {target!r}, expected both, etcdcore or etcd", pytrace=False)
    return [target]


@dataclass(frozen=True, slots=True)
class Answer:
    """The exit status and the output of a command."""

    status: int
    output: str
    errors: str

    def checked(self) -> str:
        """Returns stdout. Fails unless the exit status is 0."""
        assert self.status == 0, f"exit status {self.status}: {self.output[-2000:]}{self.errors[-2000:]}"
        return self.output


class Etcdctl:
    """Runs etcdctl against one server or a list of endpoints."""

    def __init__(self, endpoints: str, *flags: str) -> None:
        self.flags = [f"--endpoints={endpoints}", *flags]

    @classmethod
    def of(cls, server: EtcdServer, *flags: str) -> Self:
        """Returns an etcdctl for the server, with the certificates that the server requires."""
        tls: list[str] = []
        if files := server.certificates:
            tls = [f"--cacert={files.authority}"]
            if files.client_certificate is not None:
                tls += [f"--cert={files.client_certificate}", f"--key={files.client_key}"]
        return cls(server.client_url, *tls, *flags)

    def command(self, *arguments: str) -> list[str]:
        """Returns the full command, for callers that start the process themselves."""
        return [str(golang.install(golang.ETCDCTL)), *LONG_TIMEOUTS, *self.flags, *arguments]

    def run(self, *arguments: str, stdin: str = "", timeout_s: float = COMMAND_TIMEOUT_S) -> Answer:
        """Runs a command and returns its result, whatever the exit status."""
        # The developer's own etcdctl settings must not affect the test.
        environment = {key: value for key, value in os.environ.items() if not key.startswith("ETCDCTL_")}
        done = subprocess.run(
            self.command(*arguments),
            input=stdin,
            env=environment,
            capture_output=True,
            text=True,
            errors="backslashreplace",
            timeout=timeout_s,
            check=False,
        )
        return Answer(done.returncode, done.stdout, done.stderr)

    def check_perf(self, load: str) -> list[str]:
        """Runs `check perf` for a minute. Returns the verdicts on throughput, slowest request, deviation and total."""
        answer = self.run("check", "perf", f"--load={load}", timeout_s=CHECK_PERF_TIMEOUT_S)
        verdicts = re.findall(r"^(?:PASS|FAIL|Slowest|Stddev).*", answer.output, re.MULTILINE)
        assert len(verdicts) == 4, answer.output + answer.errors
        return verdicts

    def __call__(self, *arguments: str, stdin: str = "") -> str:
        """Runs a command with the long timeouts and returns stdout. Fails unless the exit status is 0."""
        return self.run(*LONG_TIMEOUTS, *arguments, stdin=stdin).checked()
