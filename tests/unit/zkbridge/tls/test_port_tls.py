"""Tests which clients a TLS port accepts, using in-memory handshakes.

integration/conformance/security/test_tls.py compares the behaviour with a real ZooKeeper.
"""

import os
import ssl
from pathlib import Path

import pytest

from tests.certificates import Authority, Pair
from zkbridge.config.sources import ConfigError
from zkbridge.config.tls import StoreFile, TlsSettings
from zkbridge.tls.port_tls import PortTls


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


def settings(authority: Authority, trusted: str = "", **others: str | bool | tuple[str, ...]) -> TlsSettings:
    write_key_store(authority, "server")
    trust_store = StoreFile("ssl.trustStore.location", trusted or authority.ca_file)
    return TlsSettings(key_store_of(authority), trust_store, **others)  # type: ignore[arg-type]  # fields by name


def key_store_of(authority: Authority) -> StoreFile:
    return StoreFile("ssl.keyStore.location", str(Path(authority.ca_file).with_name("store.pem")))


def write_key_store(authority: Authority, name: str) -> None:
    pair = authority.issue(name, name)
    # Replace the file atomically, as a rotation does.
    fresh = Path(f"{key_store_of(authority).path}.new")
    fresh.write_bytes(Path(pair.key_file).read_bytes() + Path(pair.cert_file).read_bytes())
    os.replace(fresh, key_store_of(authority).path)


def shake_hands(tls: PortTls, client: ssl.SSLContext) -> tuple[ssl.SSLObject, ssl.SSLObject]:
    """Runs a handshake and returns the client's and the server's SSL objects. Raises ssl.SSLError if it fails."""
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = (
        client.wrap_bio(to_client, to_server, server_hostname="localhost"),
        tls.context.wrap_bio(to_server, to_client, server_side=True),
    )
    for _ in range(4):
        for end in ends:
            try:
                end.do_handshake()
            except ssl.SSLWantReadError:
                continue
    return ends


def client_context(authority: Authority, pair: Pair | None = None) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=authority.ca_file)
    if pair is not None:
        context.load_cert_chain(pair.cert_file, pair.key_file)
    return context


def test_a_client_is_known_by_the_subject_of_its_certificate(authority: Authority) -> None:
    tls = PortTls(settings(authority))
    _, server = shake_hands(tls, client_context(authority, authority.issue("joe", "joe, the first")))
    assert tls.subject_of(server) == "CN=joe\\, the first"


def test_client_auth_makes_a_certificate_required_optional_or_unused(authority: Authority) -> None:
    with pytest.raises(ssl.SSLError, match="did not return a certificate"):
        shake_hands(PortTls(settings(authority)), client_context(authority))
    pair = authority.issue("joe", "joe")
    for client_auth, subject in (("want", "CN=joe"), ("none", None)):
        tls = PortTls(settings(authority, client_auth=client_auth))
        assert tls.subject_of(shake_hands(tls, client_context(authority))[1]) is None
        assert tls.subject_of(shake_hands(tls, client_context(authority, pair))[1]) == subject


def test_a_certificate_may_be_trusted_itself(authority: Authority, tmp_path: Path) -> None:
    """As in Java, a certificate in the trust store is trusted regardless of its issuer."""
    stranger = Authority(tmp_path / "other", "other").issue("joe", "joe")
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(PortTls(settings(authority)), client_context(authority, stranger))
    tls = PortTls(settings(authority, stranger.cert_file))
    assert tls.subject_of(shake_hands(tls, client_context(authority, stranger))[1]) == "CN=joe"


def test_only_the_configured_versions_and_ciphers_are_used(authority: Authority) -> None:
    suites = ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "TLS_UNKNOWN")
    tls = PortTls(settings(authority, client_auth="none", cipher_suites=suites))
    client, _ = shake_hands(tls, client_context(authority))
    assert (client.version(), client.cipher()) == ("TLSv1.2", ("ECDHE-ECDSA-AES256-GCM-SHA384", "TLSv1.2", 256))
    assert tls.unknown_suites == ("TLS_UNKNOWN",)
    newer = PortTls(settings(authority, client_auth="none", protocols=("TLSv1.3",)))
    assert shake_hands(newer, client_context(authority))[0].version() == "TLSv1.3"


def shown_name(tls: PortTls, authority: Authority) -> object:
    certificate = shake_hands(tls, client_context(authority))[0].getpeercert()
    assert certificate is not None
    return certificate["subject"][0][0][1]


def test_changed_stores_are_reloaded_if_cert_reload_is_set(authority: Authority) -> None:
    fixed = PortTls(settings(authority, client_auth="none"))
    tls = PortTls(settings(authority, client_auth="none", reloads=True))
    write_key_store(authority, "second")
    assert (shown_name(tls, authority), shown_name(fixed, authority)) == ("second", "server")
    Path(key_store_of(authority).path).write_text("half a file")
    assert shown_name(tls, authority) == "second"
    write_key_store(authority, "third")
    assert shown_name(tls, authority) == "third"


def test_a_reloaded_trust_store_changes_which_clients_are_trusted(authority: Authority, tmp_path: Path) -> None:
    other = Authority(tmp_path / "other", "other")
    pair = other.issue("joe", "joe")
    trusted = tmp_path / "trusted.pem"
    trusted.write_bytes(Path(authority.ca_file).read_bytes())
    tls = PortTls(settings(authority, str(trusted), reloads=True))
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(tls, client_context(authority, pair))
    trusted.write_bytes(Path(other.ca_file).read_bytes())
    assert tls.subject_of(shake_hands(tls, client_context(authority, pair))[1]) == "CN=joe"


def test_an_unusable_store_is_a_configuration_error(authority: Authority) -> None:
    wanted = settings(authority)
    Path(key_store_of(authority).path).unlink()
    with pytest.raises(ConfigError, match=r"^ssl\.keyStore\.location .*: can't be read"):
        PortTls(wanted)
