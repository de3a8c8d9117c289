"""Tests the TLS settings for clients, from flags and from a zoo.cfg."""

import pytest

from tests.unit.zkbridge.config.test_load import config_of, errors_of
from zkbridge.config.tls import StoreFile, TlsSettings

BASE = "dataDir=/d\nclientPort=2181\n"
STORES = "ssl.keyStore.location=/k.p12\nssl.trustStore.location=/t.pem\n"


def tls_of(text: str, **flags: str) -> TlsSettings:
    tls = config_of(BASE + text, **flags).tls
    assert tls is not None
    return tls


def test_without_a_tls_port_the_tls_keys_are_logged_as_having_no_effect() -> None:
    config = config_of(BASE + STORES + "ssl.quorum.keyStore.location=/q\n")
    assert config.tls is None
    assert config.notes[-1] == (
        "zoo.cfg: ssl.keyStore.location, ssl.trustStore.location: no effect here: neither secureClientPort nor "
        "client.portUnification enables TLS"
    )


def test_a_port_and_two_stores_are_enough() -> None:
    tls = tls_of(f"secureClientPort=2281\n{STORES}")
    assert tls == TlsSettings(
        StoreFile("ssl.keyStore.location", "/k.p12"), StoreFile("ssl.trustStore.location", "/t.pem"), "", 2281
    )
    assert (tls.client_auth, tls.protocols, tls.reloads) == ("need", ("TLSv1.2", "TLSv1.3"), False)


def test_keys_may_be_spelled_as_system_properties() -> None:
    text = "secureClientPort=1\nzookeeper.ssl.keyStore.location=/k\nzookeeper.ssl.clientAuth=NONE\n"
    tls = tls_of(text + "zookeeper.ssl.keyStore.password=x\nzookeeper.ssl.keyStore.passwordPath=/p")
    assert tls.key_store == StoreFile("ssl.keyStore.location", "/k", "x", "/p")
    assert tls.client_auth == "none"
    assert "password" not in repr(tls).replace("password_path", "")


def test_flags_configure_tls_without_a_file() -> None:
    config = config_of(
        secure_client_addr="0.0.0.0:2281", key_store="k", key_store_password="p", trust_store="t", client_auth="want"
    )
    assert config.client_port == 2181
    assert config.tls == TlsSettings(
        StoreFile("ssl.keyStore.location", "k", "p"),
        StoreFile("ssl.trustStore.location", "t"),
        "0.0.0.0",
        2281,
        client_auth="want",
    )


def test_a_password_by_flag_wins_over_the_files_path() -> None:
    tls = tls_of(f"secureClientPort=1\n{STORES}ssl.keyStore.passwordPath=/p\n", key_store_password="x")
    assert (tls.key_store.password, tls.key_store.password_path) == ("x", "")


def test_the_port_for_tls_may_be_the_only_one() -> None:
    config = config_of(f"dataDir=/d\nsecureClientPort=2281\n{STORES}")
    assert config.client_port is None


def test_the_plaintext_port_may_also_accept_tls() -> None:
    tls = tls_of(f"client.portUnification=true\n{STORES}")
    assert (tls.is_mixed, tls.port) == (True, None)


def test_the_remaining_keys_are_parsed_as_in_zookeeper() -> None:
    tls = tls_of(
        f"secureClientPort=1\n{STORES}ssl.enabledProtocols=TLSv1.3,TLSv1.2\nssl.ciphersuites=A, B\n"
        "client.certReload=true\n"
        "ssl.handshakeDetectionTimeoutMillis=70\nnetty.server.outstandingHandshake.limit=7\n"
        "X509AuthenticationProvider.superUser=CN=root,O=x\n"
    )
    assert (tls.protocols, tls.cipher_suites, tls.reloads) == (("TLSv1.2", "TLSv1.3"), ("A", "B"), True)
    assert (tls.handshake_timeout_ms, tls.handshakes_max, tls.super_user) == (70, 7, "CN=root,O=x")
    text = "ssl.protocol=TLSv1.3\nssl.handshakeDetectionTimeoutMillis=0\nnetty.server.outstandingHandshake.limit=-1"
    tls = tls_of(f"secureClientPort=1\n{STORES}{text}")
    assert (tls.protocols, tls.handshake_timeout_ms) == (("TLSv1.3",), 5000)
    assert tls.handshakes_max == 4096


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("secureClientPort=1", "zoo.cfg: secureClientPort: needs the server's certificate; give --key-store FILE"),
        ("client.portUnification=true", "zoo.cfg: client.portUnification: needs the server's certificate"),
        ("secureClientPort=1\nssl.keyStore.location=/k", "client certificates are required, but no CA is trusted"),
        (f"secureClientPort=1\n{STORES}ssl.enabledProtocols=TLSv1.1", "'TLSv1.1' is not supported; use TLSv1.2"),
        (f"secureClientPort=1\n{STORES}ssl.clientAuth=maybe", "ssl.clientAuth: 'maybe' is not a known value"),
        (f"secureClientPort=1\n{STORES}ssl.keyStore.type=BCFKS", "ssl.keyStore.type: 'BCFKS' is not a known value"),
    ],
)
def test_each_error_names_its_remedy(text: str, expected: str) -> None:
    assert expected in errors_of(BASE + text)


def test_tls_or_the_x509_provider_enables_the_x509_scheme() -> None:
    provider = "authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider\n"
    assert config_of(BASE).acl_schemes == {"ip", "digest"}
    assert config_of(BASE + provider).acl_schemes == {"ip", "digest", "x509"}
    enforced = "enforce.auth.enabled=true\nenforce.auth.schemes=x509\n"
    config = config_of(f"{BASE}secureClientPort=1\n{STORES}{enforced}DigestAuthenticationProvider.enabled=false\n")
    assert config.acl_schemes == {"ip", "x509"}
    assert config.enforced_schemes == {"x509"}
    assert "'x509' is not an enabled scheme" in errors_of(BASE + enforced)


def test_a_list_that_would_narrow_tls_13_names_the_suites_that_stay_enabled():
    def warnings(lines):
        return config_of(f"{BASE}secureClientPort=2281\n{STORES}ssl.ciphersuites={lines}").warnings

    older, newer = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_AES_128_GCM_SHA256,TLS_AES_256_GCM_SHA384"
    (warning,) = warnings(f"{older},{newer}")
    assert "can also use TLS_CHACHA20_POLY1305_SHA256;" in warning
    assert warnings(older) == warnings(f"{newer},TLS_CHACHA20_POLY1305_SHA256") == ()
    assert warnings(f"{older},{newer}\nssl.enabledProtocols=TLSv1.2") == ()
