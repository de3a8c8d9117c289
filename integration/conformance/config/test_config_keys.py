"""Compares how zoo.cfg keys affect clients on zkbridge and on ZooKeeper."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from integration.conformance.client import wire
from integration.conformance.client.frame_socket import Closed
from integration.conformance.client.raw_client import RawClient, auth_body, create_body, path_watch, set_acl_body
from integration.conformance.config.config_files import ConfigFile, Started, Written

BASE = "dataDir={data}\nclientPort={port}\nadmin.enableServer=false\n"
INVALID_ACL, AUTH_FAILED, REQUIRE_AUTH = -114, -115, -124
KEEP_ALIVE_TIMER = "02"


@pytest.fixture(params=["bridge", "zookeeper"])
def kind(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def guarded(kind: str, tmp_path: Path) -> Iterator[Started]:
    """A server that enforces authentication, has an ensemble name, and enables TCP keepalive."""
    text = (
        "enforce.auth.enabled=true\nenforce.auth.schemes= digest \nclientTcpKeepAlive=true\n"
        "authProvider.e=org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider\nensembleAuthName=one, two\n"
    )
    with Started(kind, Written(ConfigFile(BASE + text), tmp_path)) as server:
        yield server


def test_enforced_authentication_disconnects_clients_without_an_identity(guarded: Started) -> None:
    """The session still opens. The server then refuses even a ping, and drops the requests pipelined after the ping."""
    port = guarded.written.port
    for opcode, body in ((wire.PING, b""), (wire.EXISTS, path_watch("/")), (wire.CLOSE_SESSION, b"")):
        client = RawClient(port)
        assert client.connect().session_id != 0
        xid = client.send(opcode, body, wire.XID_PING if opcode == wire.PING else None)
        client.send(wire.EXISTS, path_watch("/"))
        reply = client.reply()
        assert (reply.xid, reply.zxid, reply.error, reply.body) == (xid, 0, REQUIRE_AUTH, b"")
        with pytest.raises(Closed):
            client.reply()
    client = RawClient(port)
    client.connect()
    client.add_auth("ip", b"")
    client.send(wire.PING, b"", wire.XID_PING)
    assert client.reply().error == REQUIRE_AUTH
    client = RawClient(port)
    client.connect()
    client.add_auth("digest", b"user:secret")
    assert client.exists("/")

    # The right ensemble name and an empty one are accepted. Any other closes the connection.
    client.add_auth("ensemble", b"two")
    client.add_auth("ensemble", b"")
    assert client.exists("/")
    client.send(wire.AUTH, auth_body("ensemble", b"three"), wire.XID_AUTH)
    with pytest.raises(Closed):
        client.reply()

    client = RawClient(port)
    client.connect()
    _, timer = next(row for row in _connections(port))
    assert timer == KEEP_ALIVE_TIMER
    client.drop()


def _connections(port: int) -> list[tuple[str, str]]:
    """Returns the state and timer of each established connection to a port, from /proc/net."""
    rows: list[tuple[str, str]] = []
    for name in ("tcp", "tcp6"):
        for line in Path(f"/proc/net/{name}").read_text().splitlines()[1:]:
            match = re.match(r"\s*\d+: \w+:(\w{4}) \w+:\w{4} (\w\w) \S+ (\w\w):", line)
            if match is not None and int(match[1], 16) == port and match[2] == "01":
                rows.append((match[2], match[3]))
    return rows


def test_disabling_digest_authentication_also_makes_digest_acls_invalid(kind: str, tmp_path: Path) -> None:
    with Started(kind, Written(ConfigFile(BASE + "DigestAuthenticationProvider.enabled=false\n"), tmp_path)) as server:
        client = RawClient(server.written.port)
        client.connect()
        client.create("/a")
        digest = (31, b"digest", b"u:h")
        for acl in ([digest], [(31, b"world", b"anyone"), digest], [(31, b"auth", b"")]):
            assert client.error(wire.CREATE, create_body("/b", b"", acl)) == INVALID_ACL
            assert client.error(wire.SET_ACL, set_acl_body("/a", acl)) == INVALID_ACL
        client.send(wire.AUTH, auth_body("digest", b"u:p"), wire.XID_AUTH)
        assert client.reply().error == AUTH_FAILED
        with pytest.raises(Closed):
            client.reply()


def test_digests_use_the_configured_algorithm(kind: str, tmp_path: Path) -> None:
    text = BASE + "DigestAuthenticationProvider.digestAlg=SHA-256\n"
    with Started(kind, Written(ConfigFile(text), tmp_path)) as server:
        client = RawClient(server.written.port)
        client.connect()
        client.add_auth("digest", b"u:p")
        client.create("/a", acl=[(31, b"auth", b"")])
        assert client.get_acl("/a")[0] == [(31, b"digest", b"u:/Y8xRBngpX5duYn15uUqIRaIaCviy5TEwSk419hCwuA=")]


@pytest.mark.parametrize(("line", "limit"), [("maxClientCnxns=2", 2), ("maxClientCnxns=-1", None), ("maxCnxns=0x2", 2)])
def test_the_configured_connection_limit_applies(kind: str, line: str, limit: int | None, tmp_path: Path) -> None:
    """A negative value means no limit. Clients connect one by one, because ZooKeeper counts a new connection late."""
    with Started(kind, Written(ConfigFile(f"{BASE}{line}\n"), tmp_path)) as server:
        clients: list[RawClient] = []
        served = 0
        for _ in range(4):
            with suppress(Closed, OSError):
                clients.append(RawClient(server.written.port))
                clients[-1].connect()
                served += 1
        assert served == (limit or 4)
        for client in clients:
            client.drop()
