"""Compares TLS client authentication on zkbridge and on ZooKeeper, with the same zoo.cfg and key stores."""

from __future__ import annotations

import ssl
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

import pytest
from cryptography.x509.oid import ExtendedKeyUsageOID

from integration.conformance.client import wire
from integration.conformance.client.frame_socket import Closed, FrameSocket
from integration.conformance.client.raw_client import RawClient, auth_body, create_body, path_watch
from integration.conformance.conftest import KINDS
from integration.peers.process import ask_four_letters, free_port
from integration.peers.servers import ZooKeeperServer
from integration.peers.tls import Stores
from tests.certificates import TRUSTED_FOR_TLS, Authority, Pair, trusted_certificate

ADMIN: Final = "CN=admin,O=zoo\\, inc"
INVALID_ACL, NO_AUTH, AUTH_FAILED = -114, -102, -115


class SecureServer:
    """A server with a TLS-only port and a port that accepts both TLS and plaintext."""

    def __init__(self, kind: str, folder: Path) -> None:
        self.stores: Final = Stores(folder / "certificates")
        self.stranger: Final = Authority(folder / "stranger", "stranger")
        self.pinned: Final = self.stranger.issue("pinned", "pinned")
        self.pinned_old: Final = self.stranger.issue("pinned-old", "pinned old", days=(-9, -1))
        self.issuer: Final = Authority(folder / "issuer", "issuer", self.stranger)
        self.marked: Final = Authority(folder / "marked", "marked")
        trusted = folder / "trusted.pem"
        anchors = (self.stores.authority.ca_file, self.issuer.ca_file, self.pinned.cert_file, self.pinned_old.cert_file)
        trusted.write_bytes(
            b"".join(Path(path).read_bytes() for path in anchors)
            + trusted_certificate(Path(self.marked.ca_file).read_text(), TRUSTED_FOR_TLS).encode()
        )
        self.port: Final = free_port()
        settings = {
            **self.stores.settings(self.port),
            "client.portUnification": "true",
            "ssl.trustStore.location": str(trusted),
            "X509AuthenticationProvider.superUser": ADMIN.replace("\\", "\\\\"),
        }
        self.is_ours: Final = kind == "bridge"
        self.server: Final[ZooKeeperServer] = KINDS[kind](folder / "server", settings)

    def client(self, pair: Pair | None, port: int | None = None) -> RawClient:
        """Connects over TLS and opens a session. Raises Closed if the server refuses the certificate."""
        client = RawClient(port or self.port, tls=self.stores.context(pair))
        client.connect()
        return client


@pytest.fixture(scope="module", params=list(KINDS))
def secure(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecureServer]:
    """A running TLS server that is already warmed up, because a JVM needs seconds for its first handshake."""
    found = SecureServer(request.param, tmp_path_factory.mktemp("tls"))
    with found.server:
        found.client(found.stores.client).close_session()
        yield found


def identities(client: RawClient) -> set[tuple[str, str]]:
    """Returns the connection's identities from whoAmI."""
    cursor = client.ok(wire.WHO_AM_I)
    return {((cursor.buffer() or b"").decode(), (cursor.buffer() or b"").decode()) for _ in range(cursor.i32())}


ACCEPTED: Final[dict[str, Callable[[SecureServer], Pair]]] = {
    "of the authority": lambda secure: secure.stores.client,
    "for clients": lambda secure: secure.stores.authority.issue("c", "c", usage=ExtendedKeyUsageOID.CLIENT_AUTH),
    "trusted itself": lambda secure: secure.pinned,
    "of an intermediate without its root": lambda secure: secure.issuer.issue("i", "i"),
    "of a TRUSTED CERTIFICATE block": lambda secure: secure.marked.issue("m", "m"),
}
REFUSED: Final[dict[str, Callable[[SecureServer], Pair | None]]] = {
    "none": lambda secure: None,
    "of a stranger": lambda secure: secure.stranger.issue("x", "x"),
    "expired": lambda secure: secure.stores.authority.issue("old", "old", days=(-9, -1)),
    "not good yet": lambda secure: secure.stores.authority.issue("new", "new", days=(2, 9)),
    "for servers alone": lambda secure: secure.stores.authority.issue("s", "s", usage=ExtendedKeyUsageOID.SERVER_AUTH),
}


@pytest.mark.parametrize("which", ACCEPTED)
def test_a_valid_certificate_is_accepted(secure: SecureServer, which: str) -> None:
    assert secure.client(ACCEPTED[which](secure)).exists("/")


@pytest.mark.parametrize("which", REFUSED)
def test_a_missing_or_invalid_certificate_is_refused(secure: SecureServer, which: str) -> None:
    with pytest.raises(Closed):
        secure.client(REFUSED[which](secure))


def test_only_zookeeper_accepts_an_expired_certificate_that_is_in_the_trust_store(secure: SecureServer) -> None:
    """This difference is deliberate (docs/differences.md)."""
    if not secure.is_ours:
        assert secure.client(secure.pinned_old).exists("/")
    else:
        with pytest.raises(Closed):
            secure.client(secure.pinned_old)


def test_a_client_has_its_certificate_subject_as_an_id_without_an_auth_packet(secure: SecureServer) -> None:
    joe = secure.client(secure.stores.authority.issue("joe", "joe, the <first>", organization="zoo"))
    assert identities(joe) == {("ip", "127.0.0.1"), ("x509", "CN=joe\\, the \\<first\\>,O=zoo")}
    joe.add_auth("x509", b"")
    assert len(identities(joe)) == 2
    path = joe.create(f"/of-joe{joe.session_id}", acl=((31, b"auth", b""),))
    assert joe.get_acl(path)[0] == [(31, b"x509", b"CN=joe\\, the \\<first\\>,O=zoo")]
    other = secure.client(secure.stores.client)
    assert other.error(wire.GET_DATA, path_watch(path)) == NO_AUTH
    plain = RawClient(secure.server.port)
    plain.connect()
    assert plain.error(wire.GET_DATA, path_watch(path)) == NO_AUTH


def test_an_x509_acl_must_name_a_valid_subject(secure: SecureServer) -> None:
    client = secure.client(secure.stores.client)
    for ident, error in ((b"CN=client", 0), (b"OU=a+CN=b;C=DE", 0), (b"", 0), (b"joe", INVALID_ACL)):
        path = f"/named{client.session_id}-{ident.hex()}"
        assert client.error(wire.CREATE, create_body(path, acl=((31, b"x509", ident),))) == error, ident
    assert client.get_data(f"/named{client.session_id}-{b'CN=client'.hex()}")[0] == b""


def test_the_configured_subject_is_the_super_user(secure: SecureServer) -> None:
    admin = secure.client(secure.stores.authority.issue("admin", "admin", organization="zoo, inc"))
    assert identities(admin) == {("ip", "127.0.0.1"), ("super", ""), ("x509", ADMIN)}
    path = secure.client(secure.stores.client).create(f"/closed{admin.session_id}", acl=((31, b"auth", b""),))
    assert admin.get_data(path)[0] == b""


def test_a_unified_port_accepts_tls_and_plaintext(secure: SecureServer) -> None:
    client = secure.client(secure.stores.client, secure.server.port)
    assert ("x509", "CN=client") in identities(client)
    plain = RawClient(secure.server.port)
    plain.connect()
    assert identities(plain) == {("ip", "127.0.0.1")}
    reply = plain.call(wire.AUTH, auth_body("x509", b""), wire.XID_AUTH)
    assert reply.error == AUTH_FAILED


def ask_over_tls(secure: SecureServer, word: str) -> str:
    """Sends a four-letter word to the TLS port and returns the response."""
    client = FrameSocket(secure.port, tls=secure.stores.context(secure.stores.client))
    client.send_bytes(word.encode())
    while True:
        try:
            client.fill()
        except Closed:
            return client.received.decode()


def test_cons_lists_the_connections_of_the_port_that_is_asked(secure: SecureServer) -> None:
    client = secure.client(secure.stores.client)
    plain = RawClient(secure.server.port)
    plain.connect()
    ids = f"sid=0x{client.session_id:x}", f"sid=0x{plain.session_id:x}"
    by_tls, by_plain = ask_over_tls(secure, "cons"), ask_four_letters(secure.server.port, "cons")
    assert [one in by_tls for one in ids] == [True, False]
    assert [one in by_plain for one in ids] == [False, True]


def test_conf_and_mntr_report_tls(secure: SecureServer) -> None:
    assert f"secureClientPort={secure.port}\n" in ask_four_letters(secure.server.port, "conf")

    def counters() -> dict[str, int]:
        lines = (line.split("\t") for line in ask_four_letters(secure.server.port, "mntr").splitlines())
        wanted = ("zk_auth_failed_count", "zk_unsuccessful_handshake", "zk_outstanding_tls_handshake")
        return {key: int(value) for key, value in lines if key in wanted}

    before = counters()
    with pytest.raises(Closed):
        secure.client(None)
    assert counters() == {
        "zk_auth_failed_count": before["zk_auth_failed_count"] + 1,
        "zk_unsuccessful_handshake": before["zk_unsuccessful_handshake"] + 1,
        "zk_outstanding_tls_handshake": 0,
    }


def test_only_zkbridge_accepts_tls_1_2_by_default(secure: SecureServer) -> None:
    """ZooKeeper's guide lists TLS 1.2 as a default, but ZooKeeper accepts it only if it is in ssl.enabledProtocols."""
    context = secure.stores.context(secure.stores.client)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    if not secure.is_ours:
        with pytest.raises(Closed):
            RawClient(secure.port, tls=context)
    else:
        assert RawClient(secure.port, tls=context).connect().session_id
