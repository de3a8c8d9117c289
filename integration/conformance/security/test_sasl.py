"""Compares SASL authentication on zkbridge and on ZooKeeper, with the same JAAS file."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from integration.conformance.client import wire
from integration.conformance.client.frame_socket import Closed
from integration.conformance.client.raw_client import RawClient, Reply, auth_body, create_body, path_watch
from integration.conformance.conftest import KINDS
from integration.peers.servers import ZooKeeperServer
from tests.digest_md5 import answer, proofs, read_directives

JAAS: Final = """// Two programs share this file.
Server {
    org.apache.zookeeper.server.auth.DigestLoginModule required
    user_super="not this one"
    user_bob="bob's \\"secret\\""
    user_root=rootsecret  /* a word needs no quotes */
    user_jörg="Süßes" user_Ω="ωω"
    "user_ann@EXAMPLE"="annsecret";
    org.apache.kafka.common.security.plain.PlainLoginModule optional user_kate="katesecret";
};
Client { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab="${user.home}/x"; };
"""
BOB: Final = ("bob", 'bob\'s "secret"')
SETTINGS: Final = {
    "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
    "SASLAuthenticationProvider.superPassword": "supersecret",
    "superUser.1": "root",
    "letAnySaslUserDoX": "guests",
}
NULL: Final = wire.buffer(None)
INVALID_ACL, NO_AUTH, AUTH_FAILED, REQUIRE_AUTH = -114, -102, -115, -124


def _started(kind: str, folder: Path, settings: dict[str, str]) -> ZooKeeperServer:
    (folder / "jaas.conf").write_bytes("// Zürich\n".encode("latin-1") + JAAS.encode())
    return KINDS[kind](folder / "server", {**settings, "java.security.auth.login.config": str(folder / "jaas.conf")})


@pytest.fixture(
    scope="module", params=[pytest.param(kind, marks=pytest.mark.xdist_group(f"sasl-{kind}")) for kind in KINDS]
)
def server(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ZooKeeperServer]:
    """A server on which SASL is optional."""
    with _started(request.param, tmp_path_factory.mktemp("sasl"), SETTINGS) as found:
        yield found


def connected(server: ZooKeeperServer) -> RawClient:
    client = RawClient(server.port)
    client.connect()
    return client


def send_token(client: RawClient, token: bytes) -> Reply:
    reply = client.call(wire.SASL, wire.buffer(token))
    assert reply.zxid == 0
    return reply


def challenge(client: RawClient) -> bytes:
    reply = send_token(client, b"")
    assert reply.error == 0
    return reply.cursor.buffer() or b""


def log_in(client: RawClient, user: str, password: str, changes: dict[str, str | None] | None = None) -> Reply:
    """Runs the DIGEST-MD5 exchange and returns the reply to the client's second token."""
    return send_token(client, answer(challenge(client), user, password, changes))


def logged_in(server: ZooKeeperServer, user: str, password: str) -> RawClient:
    client = connected(server)
    assert log_in(client, user, password).error == 0
    return client


def ids(client: RawClient) -> set[tuple[str, str]]:
    """Returns the connection's identities from whoAmI, without its IP address."""
    cursor = client.ok(wire.WHO_AM_I)
    found = {((cursor.buffer() or b"").decode(), (cursor.buffer() or b"").decode()) for _ in range(cursor.i32())}
    return found - {("ip", "127.0.0.1")}


def test_the_server_proves_that_it_knows_the_password_too(server: ZooKeeperServer) -> None:
    client = connected(server)
    server_challenge = challenge(client)
    directives = read_directives(server_challenge)
    assert {**directives, "nonce": ""} == {
        "realm": "zk-sasl-md5",
        "nonce": "",
        "charset": "utf-8",
        "algorithm": "md5-sess",
    }
    assert read_directives(challenge(connected(server)))["nonce"] != directives["nonce"]
    wanted = proofs(*BOB, directives["nonce"], "zookeeper/zk-sasl-md5", directives["realm"])[1]
    assert send_token(client, answer(server_challenge, *BOB)).body == wire.buffer(f"rspauth={wanted}".encode())
    assert ids(client) == {("sasl", "bob")}


@pytest.mark.parametrize(
    ("user", "password", "expected"),
    [
        ("super", "supersecret", {("sasl", "super")}),
        ("kate", "katesecret", {("sasl", "kate")}),
        ("root", "rootsecret", {("sasl", "root"), ("super", "")}),
        ("ann@EXAMPLE", "annsecret", {("sasl", "ann@EXAMPLE")}),
        ("jörg", "Süßes", {("sasl", "jörg")}),
        ("Ω", "ωω", {("sasl", "Ω")}),
    ],
)
def test_a_user_of_the_jaas_file_gets_a_sasl_id_with_the_user_name(
    server: ZooKeeperServer, user: str, password: str, expected: set[tuple[str, str]]
) -> None:
    assert ids(logged_in(server, user, password)) == expected


ACCEPTED: Final[dict[str, dict[str, str | None]]] = {
    "another authorization id": {"authzid": "super"},
    "service in capitals": {"digest-uri": "ZooKeeper/zk-sasl-md5"},
    "no more than needed": {"qop": None, "charset": None, "nc": None, "maxbuf": None},
    "more than known": {"colour": "red"},
}
REFUSED: Final[dict[str, dict[str, str | None]]] = {
    "another quality": {"qop": "auth-int"},
    "another nonce": {"nonce": "x"},
    "another realm": {"realm": "x"},
    "another server": {"digest-uri": "zookeeper/other"},
    "another charset": {"charset": "latin1"},
    "another user": {"username": "root"},
    "a proof of something else": {"response": "0" * 32},
    **{f"no {name}": {name: None} for name in ("username", "realm", "nonce", "cnonce", "digest-uri", "response")},
}


def test_a_digest_response_may_omit_optional_directives_and_add_unknown_ones(server: ZooKeeperServer) -> None:
    for what, changes in ACCEPTED.items():
        client = connected(server)
        assert log_in(client, *BOB, changes).error == 0, what
        assert ids(client) == {("sasl", "bob")}, what


def expect_refused(client: RawClient, reply: Reply, what: str, code: int = AUTH_FAILED) -> None:
    assert (reply.error, reply.body) == (code, NULL), what
    with pytest.raises(Closed):
        client.reply()


def test_a_wrong_digest_response_closes_the_connection(server: ZooKeeperServer) -> None:
    for what, changes in REFUSED.items():
        client = connected(server)
        expect_refused(client, log_in(client, *BOB, changes), what)
    for user, password in (("bob", "wrong"), ("joe", "x"), ("super", "not this one"), ("bob", "")):
        client = connected(server)
        expect_refused(client, log_in(client, user, password), user)


def test_a_malformed_token_closes_the_connection(server: ZooKeeperServer) -> None:
    garbage = (b"", b"garbage", b"=x", b"a=", b'a="x', b'username="a"b', b"username=a,username=b", b",,,", b"\xff\0")
    for token in (*garbage, b"x" * 5000):
        client = connected(server)
        challenge(client)
        expect_refused(client, send_token(client, token), repr(token[:20]))
    client = connected(server)
    expect_refused(client, send_token(client, b"x" * 5000), "too long at once")
    client = connected(server)
    client.send(wire.SASL, NULL)
    with pytest.raises(Closed):
        client.reply()


def test_a_connection_cannot_authenticate_twice(server: ZooKeeperServer) -> None:
    client = logged_in(server, *BOB)
    expect_refused(client, send_token(client, b""), "again")


def test_a_digest_response_cannot_be_replayed_on_another_connection(server: ZooKeeperServer) -> None:
    token = answer(challenge(connected(server)), *BOB)
    client = connected(server)
    challenge(client)
    expect_refused(client, send_token(client, token), "replayed")


def test_sasl_acls_grant_access_by_user_name(server: ZooKeeperServer) -> None:
    bob, ann = logged_in(server, *BOB), logged_in(server, "ann@EXAMPLE", "annsecret")
    path = bob.create(f"/bobs{bob.session_id}", acl=((31, b"sasl", b"bob"),))
    assert bob.get_data(path)[0] == b""
    for other in (ann, connected(server)):
        assert other.error(wire.GET_DATA, path_watch(path)) == NO_AUTH
    for user, password in (("super", "supersecret"), ("root", "rootsecret")):
        assert logged_in(server, user, password).get_data(path)[0] == b""

    guests = bob.create(f"/guests{bob.session_id}", acl=((1, b"sasl", b"guests"),))
    assert ann.get_data(guests)[0] == b""
    assert connected(server).error(wire.GET_DATA, path_watch(guests)) == NO_AUTH
    assert ann.error(wire.CREATE, create_body(f"{guests}/a", b"")) == NO_AUTH

    own = ann.create(f"/anns{ann.session_id}", acl=((31, b"auth", b""),))
    assert ann.get_acl(own)[0] == [(31, b"sasl", b"ann@EXAMPLE")]


def test_a_sasl_id_in_an_acl_must_be_a_valid_kerberos_name(server: ZooKeeperServer) -> None:
    client = connected(server)
    for id, code in {
        b"bob": 0,
        b"": 0,
        b"a/b/c": 0,
        b"a/b@C": 0,
        b"@": 0,
        b"a@b@c": INVALID_ACL,
        b"a/b/c@D": INVALID_ACL,
    }.items():
        path = f"/id{client.session_id}-{id.hex()}"
        assert client.error(wire.CREATE, create_body(path, b"", [(31, b"sasl", id)])) == code, id


def test_a_resumed_session_must_authenticate_again(server: ZooKeeperServer) -> None:
    first = logged_in(server, *BOB)
    path = first.create(f"/kept{first.session_id}", acl=((31, b"auth", b""),))
    second = RawClient(server.port)
    assert second.connect(session_id=first.session_id, password=first.password).session_id == first.session_id
    assert ids(second) == set()
    assert second.error(wire.GET_DATA, path_watch(path)) == NO_AUTH
    assert log_in(second, *BOB).error == 0
    assert second.get_data(path)[0] == b""


def test_an_auth_packet_with_the_sasl_scheme_fails(server: ZooKeeperServer) -> None:
    client = connected(server)
    assert client.call(wire.AUTH, auth_body("sasl", b"bob"), wire.XID_AUTH).error == AUTH_FAILED


@pytest.mark.parametrize("kind", KINDS)
def test_required_sasl_refuses_requests_before_authentication(kind: str, tmp_path: Path) -> None:
    """allowSaslFailedClients has no effect when SASL is required."""
    demands = {"sessionRequireClientSASLAuth": "true", "allowSaslFailedClients": "true"}
    with _started(kind, tmp_path, {**SETTINGS, **demands}) as server:
        client = connected(server)
        client.add_auth("digest", b"a:b")
        assert client.error(wire.EXISTS, path_watch("/")) == REQUIRE_AUTH
        client = connected(server)
        expect_refused(client, log_in(client, "bob", "wrong"), "wrong password", REQUIRE_AUTH)
        client = connected(server)
        token = answer(challenge(client), *BOB)
        # A request that is pipelined after the last token is already authenticated.
        client.send(wire.SASL, wire.buffer(token))
        client.send(wire.EXISTS, path_watch("/"))
        assert [client.reply().error, client.reply().error] == [0, 0]


@pytest.mark.parametrize("kind", KINDS)
def test_allow_sasl_failed_clients_keeps_a_failed_client_connected_without_an_id(kind: str, tmp_path: Path) -> None:
    with _started(kind, tmp_path, {**SETTINGS, "allowSaslFailedClients": "true"}) as server:
        client = connected(server)
        reply = log_in(client, "bob", "wrong")
        assert (reply.error, reply.body) == (0, NULL)
        assert ids(client) == set()
        again = send_token(client, b"")
        assert (again.error, again.body) == (0, NULL)
        assert client.exists("/")
