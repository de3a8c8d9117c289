"""Builds and runs Go test binaries against a server, and lets them kill and restart that server."""

import os
import re
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

from integration.peers import golang
from integration.peers.etcd import EtcdServer

CLIENTV3 = Path(__file__).parent / "clientv3"
KUBERNETES = Path(__file__).parent / "kubernetes"
APISERVER = "k8s.io/apiserver"
APISERVER_SUITES = ("etcd3", "cacher")
REPLACED = {APISERVER: {"pkg/storage/etcd3/testserver/test_server.go": KUBERNETES / "testserver" / "server.go.overlay"}}
_ENDING = re.compile(r"^--- (PASS|FAIL|SKIP): (\S+)", re.MULTILINE)


def clientv3_binary() -> Path:
    """Builds our tests that use etcd's Go client, and returns the binary."""
    return golang.build_test(CLIENTV3)


def store_binary() -> Path:
    """Builds our tests of the Kubernetes apiserver's storage interface, and returns the binary."""
    return golang.build_test(KUBERNETES)


def apiserver_binary(suite: str) -> Path:
    """Builds a suite of the apiserver's own storage tests, patched to start the server that ETCD_COMMAND names."""
    return golang.build_test(KUBERNETES, f"{APISERVER}/pkg/storage/{suite}", REPLACED)


def kubernetes() -> Path:
    """Builds one binary with Kubernetes' API server and controllers. Its first argument selects which one runs."""
    return golang.build_module(KUBERNETES / "apiserver")


@dataclass(frozen=True, slots=True)
class GoTests:
    """The results of a Go test binary: the outcome of each top-level test by name, and the full output."""

    endings: Mapping[str, str]
    output: str

    def named(self, ending: str) -> set[str]:
        """Returns the names of the tests with this outcome: PASS, FAIL or SKIP."""
        return {name for name, found in self.endings.items() if found == ending}

    def check_all_pass(self) -> None:
        """Fails with the output of the failed tests if there are any. Also fails if no test ran."""
        failed = self.named("FAIL")
        assert self.endings and not failed, f"{sorted(failed)} failed:\n{self._output_of(failed)[-12000:]}"

    def _output_of(self, names: set[str]) -> str:
        """Returns the output of these tests and their subtests, or all output if they have none, as after a panic."""
        sections = re.split(r"^(?==== )", self.output, flags=re.MULTILINE)
        owners = [re.match(r"=== \w+ +([^/\s]+)", section) for section in sections]
        own = [section for section, owner in zip(sections, owners, strict=True) if owner and owner[1] in names]
        return "".join(own) or self.output


def run(binary: Path, environment: Mapping[str, str], timeout_s: int, *flags: str) -> GoTests:
    """Runs the binary. A panic or a timeout is reported as a failed test that is named after the binary."""
    command = [str(binary), "-test.v", f"-test.timeout={timeout_s}s", *flags]
    done = subprocess.run(
        command,
        env={**os.environ, **environment},
        cwd=binary.parent,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        timeout=timeout_s + 60,
    )
    endings = {name: ending for ending, name in _ENDING.findall(done.stdout)}
    if done.returncode != 0 and "FAIL" not in endings.values():
        endings[binary.name] = "FAIL"
    return GoTests(endings, done.stdout)


@contextmanager
def control(server: EtcdServer) -> Iterator[str]:
    """Runs a small HTTP server and yields its URL. POST /restart kills `server` and starts it again on its data."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            try:
                server.kill()
                server.start()
                status, text = 200, b"restarted"
            except AssertionError as error:
                status, text = 500, str(error).encode()
            self.send_response(status)
            self.end_headers()
            self.wfile.write(text)

        def log_message(self, format: str, *args: object) -> None:
            """Suppresses the access log. The calling test reports the outcome."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as listener:
        thread = Thread(target=listener.serve_forever, daemon=True)
        thread.start()
        try:
            yield f"http://127.0.0.1:{listener.server_address[1]}"
        finally:
            listener.shutdown()
            thread.join()
