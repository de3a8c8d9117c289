"""Tests the gateway and the HTTP pages over TLS, with HTTP/1.1, HTTP/2 and client certificates."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from integration.etcd.web.http_client import without_ids
from integration.peers.etcd import TARGETS, Certificates, EtcdServer, target_names
from integration.peers.requirements import require_program
from tests.certificates import Authority

NAME_REFUSED = re.compile("common ?name", re.IGNORECASE)
"""Matches the error of both servers when they refuse a certificate for its common name. Their wording differs."""


@pytest.fixture(params=target_names())
def secure(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[EtcdServer]:
    """A server that requires client certificates. The client's certificate has the common name `root`."""
    authority = Authority(tmp_path / "certificates")
    server, client = authority.issue("server", hosts=("127.0.0.1", "localhost")), authority.issue("client", "root")
    files = Certificates(
        Path(authority.ca_file),
        Path(server.cert_file),
        Path(server.key_file),
        Path(client.cert_file),
        Path(client.key_file),
    )
    with TARGETS[request.param](tmp_path / "etcd", ["--host-whitelist=other.example"], certificates=files) as started:
        yield started


def ask(server: EtcdServer, path: str, body: object = None, *flags: str) -> tuple[str, object]:
    """Sends a request with curl. Returns the HTTP version and status as one string, and the parsed body."""
    files = server.certificates
    assert files is not None and files.client_certificate is not None and files.client_key is not None
    curl = [require_program("curl", "curl"), "-sS", "-w", "\n%{http_version} %{http_code}", *flags]
    curl += ["--cacert", str(files.authority), "--cert", str(files.client_certificate), "--key", str(files.client_key)]
    if body is not None:
        curl += ["-d", json.dumps(body)]
    done = subprocess.run([*curl, server.client_url + path], capture_output=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    answer, _, status = done.stdout.rpartition(b"\n")
    return status.decode(), without_ids(answer)


@pytest.mark.parametrize("version", ["1.1", "2"])
def test_a_tls_port_serves_pages_and_gateway_in_both_http_versions(secure: EtcdServer, version: str) -> None:
    """The host whitelist applies only to connections without TLS."""
    flag = "--http2" if version == "2" else "--http1.1"
    assert ask(secure, "/health", None, flag) == (f"{version} 200", {"health": "true", "reason": ""})
    assert ask(secure, "/livez?verbose", None, flag) == (f"{version} 200", "[+]serializable_read ok\nok\n")
    status, answer = ask(secure, "/v3/kv/put", {"key": "YQ=="}, flag)
    assert status == f"{version} 200" and isinstance(answer, dict)
    status, answer = ask(secure, "/v3/lease/keepalive", {"ID": "5"}, flag)
    assert status == f"{version} 200"
    assert ask(secure, "/v3/nope", {}, flag) == (f"{version} 404", {"code": 5, "message": "Not Found"})


def test_the_gateway_refuses_a_certificate_with_a_common_name_once_auth_is_enabled(secure: EtcdServer) -> None:
    for path, body in (
        ("/v3/auth/user/add", {"name": "root", "password": "r"}),
        ("/v3/auth/role/add", {"name": "root"}),
        ("/v3/auth/user/grant", {"user": "root", "role": "root"}),
        ("/v3/auth/enable", {}),
    ):
        status, _ = ask(secure, path, body)
        assert status.endswith(" 200"), path
    for path in ("/v3/kv/range", "/v3beta/kv/range", "/v3/nope"):
        status, answer = ask(secure, path, {"key": "YQ=="}, "--http1.1")
        assert status == "1.1 400" and NAME_REFUSED.search(str(answer)), answer
    assert ask(secure, "/health", None, "--http1.1") == ("1.1 200", {"health": "true", "reason": ""})
