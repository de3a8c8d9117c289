"""Tests the loading of key stores and trust stores, and the errors for unusable ones."""

import datetime
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import pkcs12

from tests.certificates import Authority, Pair
from zkbridge.config.sources import ConfigError
from zkbridge.config.tls import StoreFile
from zkbridge.tls.stores import KeyEntry, read_key_store, read_trust_store

NOW = datetime.datetime.now(datetime.UTC)
KEY, TRUST = "ssl.keyStore.location", "ssl.trustStore.location"
ENCRYPTED = serialization.BestAvailableEncryption(b"secret")


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


@pytest.fixture
def pair(authority: Authority) -> Pair:
    return authority.issue("server", "server")


def contents(pair: Pair) -> tuple[ec.EllipticCurvePrivateKey, x509.Certificate]:
    key = serialization.load_pem_private_key(Path(pair.key_file).read_bytes(), None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    return key, x509.load_pem_x509_certificate(Path(pair.cert_file).read_bytes())


def ca_of(authority: Authority) -> x509.Certificate:
    return x509.load_pem_x509_certificate(Path(authority.ca_file).read_bytes())


def write(path: Path, *pieces: bytes) -> str:
    path.write_bytes(b"".join(pieces))
    return str(path)


def write_pkcs12(path: Path, pair: Pair | None, *others: x509.Certificate) -> str:
    key, own = (None, None) if pair is None else contents(pair)
    return write(path, pkcs12.serialize_key_and_certificates(b"server", key, own, others, ENCRYPTED))


def subjects(entry: KeyEntry) -> list[str]:
    return [certificate.subject.rfc4514_string() for certificate in x509.load_pem_x509_certificates(entry.chain)]


def refusal_of(store: StoreFile, now: datetime.datetime = NOW) -> str:
    with pytest.raises(ConfigError) as caught:
        read_key_store(store, now) if store.key == KEY else read_trust_store(store)
    text = str(caught.value)
    assert text.startswith(f"{store.key} {store.path}: ")
    return text.removeprefix(f"{store.key} {store.path}: ")


def test_pem_has_key_and_chain_in_one_file(tmp_path: Path, authority: Authority, pair: Pair) -> None:
    pieces = [Path(name).read_bytes() for name in (pair.cert_file, pair.key_file, authority.ca_file)]
    entry = read_key_store(StoreFile(KEY, write(tmp_path / "k.pem", *pieces)), NOW)
    assert subjects(entry) == ["CN=server", "CN=test authority"]
    assert entry.key == Path(pair.key_file).read_bytes()


def test_a_key_may_be_encrypted_with_the_password_in_a_file(tmp_path: Path, pair: Pair) -> None:
    key = contents(pair)[0].private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, ENCRYPTED)
    path = write(tmp_path / "k.pem", key, Path(pair.cert_file).read_bytes())
    password_path = write(tmp_path / "password", b"secret\n")
    assert read_key_store(StoreFile(KEY, path, "other", password_path), NOW).key == Path(pair.key_file).read_bytes()
    assert refusal_of(StoreFile(KEY, path)) == "has an encrypted key; give its password in ssl.keyStore.password"
    assert "does not open; correct ssl.keyStore.password" in refusal_of(StoreFile(KEY, path, "other"))
    with pytest.raises(ConfigError, match=r"^ssl.keyStore.passwordPath .*/nowhere: can't be read \(No such file"):
        read_key_store(StoreFile(KEY, path, "", str(tmp_path / "nowhere")), NOW)


def test_pkcs12_is_detected_by_its_content(tmp_path: Path, authority: Authority, pair: Pair) -> None:
    """Since Java 9, keytool writes PKCS12 into .jks files."""
    path = write_pkcs12(tmp_path / "k.jks", pair, ca_of(authority))
    assert subjects(read_key_store(StoreFile(KEY, path, "secret"), NOW)) == ["CN=server", "CN=test authority"]
    assert "can't be opened with this password; correct ssl.keyStore.password" in refusal_of(StoreFile(KEY, path, "x"))


def test_the_issuer_of_the_servers_certificate_is_not_implicitly_trusted(
    tmp_path: Path, authority: Authority, pair: Pair
) -> None:
    """In a file that is both key store and trust store, only certificates outside the server's chain are trusted."""
    ca, other = ca_of(authority), ca_of(Authority(tmp_path / "other", "other"))
    both = StoreFile(TRUST, write_pkcs12(tmp_path / "b.p12", pair, ca, other), "secret")
    assert read_trust_store(both) == (other,)
    chain_alone = StoreFile(TRUST, write_pkcs12(tmp_path / "c.p12", pair, ca), "secret")
    assert "has no trusted certificate; add one: keytool -importcert" in refusal_of(chain_alone)
    trusted = StoreFile(TRUST, write_pkcs12(tmp_path / "t.p12", None, ca, other), "secret")
    assert read_trust_store(trusted) == (ca, other)
    assert read_trust_store(StoreFile(TRUST, authority.ca_file)) == (ca,)


def test_old_jks_is_refused_with_the_command_that_converts_it(tmp_path: Path) -> None:
    path = write(tmp_path / "k.jks", b"\xfe\xed\xfe\xed\0\0\0\x02")
    command = f"keytool -importkeystore -srckeystore {path} -destkeystore {path}.p12 -deststoretype PKCS12"
    assert refusal_of(StoreFile(KEY, path)).endswith(command)


def test_a_certificate_outside_its_validity_period_is_refused(tmp_path: Path, pair: Pair) -> None:
    path = write(tmp_path / "k.pem", Path(pair.key_file).read_bytes(), Path(pair.cert_file).read_bytes())
    store = StoreFile(KEY, path)
    assert "has a certificate that expired on" in refusal_of(store, NOW + datetime.timedelta(days=60))
    assert "has a certificate that is not valid until" in refusal_of(store, NOW - datetime.timedelta(days=60))


def test_a_missing_or_broken_store_is_reported_with_a_remedy(tmp_path: Path, authority: Authority, pair: Pair) -> None:
    key, own = Path(pair.key_file).read_bytes(), Path(pair.cert_file).read_bytes()
    other = Path(authority.issue("other").key_file).read_bytes()
    assert "can't be read (No such file" in refusal_of(StoreFile(KEY, str(tmp_path / "nowhere")))
    for number, (content, expected) in enumerate(
        (
            (b"nonsense", "is neither PEM nor PKCS12; convert it"),
            (own, "has no private key; put it into the same file"),
            (key, "has no certificate; put the server's own first"),
            (other + own, "has a key that does not match its first certificate"),
            (key + own.replace(b"M", b"N", 3), "has a certificate that can't be read"),
            (key.replace(b"M", b"?", 3) + own, "has a private key that can't be read"),
        )
    ):
        assert expected in refusal_of(StoreFile(KEY, write(tmp_path / f"{number}.pem", content)))
    trusting = StoreFile(KEY, write_pkcs12(tmp_path / "t.p12", None, ca_of(authority)), "secret")
    assert "is it the trust store?" in refusal_of(trusting)
