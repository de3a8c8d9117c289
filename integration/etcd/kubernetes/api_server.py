"""Runs a kube-apiserver, built from the published Go modules, as a child process, and calls its JSON API."""

from __future__ import annotations

import json
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from integration.etcd import go_tests
from integration.peers.etcd import EtcdServer
from integration.peers.process import ChildProcess, free_port
from integration.peers.requirements import require_program

START_TIMEOUT_S = 120
TOKEN = "secret"
CONTROLLERS = (
    "deployment-controller",
    "disruption-controller",
    "endpointslice-controller",
    "replicaset-controller",
    "serviceaccount-controller",
    "statefulset-controller",
)


class ApiServer:
    """An HTTP client of the API server, authenticated as an administrator."""

    def __init__(self, port: int) -> None:
        self.url = f"https://127.0.0.1:{port}"
        self._context = ssl.create_default_context()
        self._context.check_hostname = False
        self._context.verify_mode = ssl.CERT_NONE

    def open(self, path: str, method: str = "GET", body: object = None) -> Any:
        """Sends a request and returns the open response. A `body` of bytes is sent as YAML, and any other as JSON."""
        is_yaml = isinstance(body, bytes)
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": f"application/{'yaml' if is_yaml else 'json'}"}
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, headers, method=method)
        return urllib.request.urlopen(request, timeout=30, context=self._context)

    def ask(self, path: str, method: str = "GET", body: object = None) -> Any:
        """Sends a request and returns the decoded JSON response."""
        with self.open(path, method, body) as answer:
            return json.load(answer)

    def is_ready(self) -> bool:
        """Returns True if `/readyz` responds with status 200."""
        try:
            with self.open("/readyz") as answer:
                return bool(answer.status == 200)
        except (urllib.error.URLError, ConnectionError, TimeoutError):
            return False


@contextmanager
def started_api_server(etcd: EtcdServer, folder: Path) -> Iterator[ApiServer]:
    """Runs an API server that stores its data in `etcd`. Its certificates and its log go to `folder`."""
    key = folder / "account.key"
    openssl = require_program("openssl", "openssl")
    subprocess.run([openssl, "genrsa", "-out", str(key), "2048"], check=True, capture_output=True)
    tokens = folder / "tokens.csv"
    tokens.write_text(f'{TOKEN},admin,1,"system:masters"\n')
    port = free_port()
    child = ChildProcess(
        [
            str(go_tests.kubernetes()),
            "apiserver",
            f"--etcd-servers={etcd.client_url}",
            "--service-cluster-ip-range=10.0.0.0/24",
            f"--cert-dir={folder / 'certificates'}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            f"--secure-port={port}",
            "--authorization-mode=AlwaysAllow",
            "--service-account-issuer=https://kubernetes.test",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            f"--token-auth-file={tokens}",
        ],
        folder / "apiserver.log",
    )
    child.spawn()
    try:
        server = ApiServer(port)
        end = time.monotonic() + START_TIMEOUT_S
        while not server.is_ready():
            assert child.is_running() and time.monotonic() < end, f"no apiserver: {child.log_tail()}"
            time.sleep(0.2)
        yield server
    finally:
        child.kill()


@contextmanager
def started_controllers(server: ApiServer, folder: Path) -> Iterator[None]:
    """Runs the controllers that create pods for workloads and endpoints for Services, and that track disruptions."""
    access = folder / "controllers.json"
    cluster = {"name": "it", "cluster": {"server": server.url, "insecure-skip-tls-verify": True}}
    context = {"name": "it", "context": {"cluster": "it", "user": "it"}}
    user = {"name": "it", "user": {"token": TOKEN}}
    config = {"clusters": [cluster], "contexts": [context], "users": [user], "current-context": "it"}
    access.write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **config}))
    child = ChildProcess(
        [
            str(go_tests.kubernetes()),
            "controllers",
            f"--kubeconfig={access}",
            f"--controllers={','.join(CONTROLLERS)}",
            "--leader-elect=false",
            "--secure-port=0",
        ],
        folder / "controllers.log",
    )
    child.spawn()
    try:
        yield
        assert child.is_running(), f"the controllers have ended: {child.log_tail()}"
    finally:
        child.kill()
