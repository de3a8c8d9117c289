"""Loads key stores and trust stores in PEM or PKCS12 format, as a ZooKeeper server does.

    key store    the server's private key, its certificate and the chain to its CA
    trust store  the certificates of trusted CAs or of individual clients

The format is detected from the content, because keytool has written PKCS12 into `.jks` files since Java 9. A real JKS
file is rejected, and the error gives the keytool command that converts the file.

One PKCS12 file may serve as both stores. A CA in the server's own certificate chain is then trusted only if it was also
added to the file as a trusted certificate.

A PEM block of the type `TRUSTED CERTIFICATE` is read as a plain certificate. Its trust settings are ignored, as in
ZooKeeper.

Source: ZooKeeper X509Util.loadKeyStore, PemReader; java.security.KeyStore.
"""

import contextlib
import datetime
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final, TypeVar

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.hazmat.primitives.serialization import pkcs12

from etcdcore.text_files import decode_text, read_bytes
from etcdcore.tls.pem import decode_pem, plain_certificates
from zkbridge.config.sources import ConfigError
from zkbridge.config.tls import StoreFile

__all__ = ["KeyEntry", "read_key_store", "read_trust_store"]

_JKS: Final = b"\xfe\xed\xfe\xed"
_KEY_IN_PEM: Final = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?-----END [A-Z ]*PRIVATE KEY-----", re.DOTALL)

_Opened = TypeVar("_Opened")


@dataclass(frozen=True, slots=True)
class KeyEntry:
    """The server's unencrypted private key and its certificate chain, both in PEM."""

    key: bytes
    chain: bytes


def read_key_store(store: StoreFile, now: datetime.datetime) -> KeyEntry:
    """Loads the server's private key and certificate chain.

    Raises ConfigError if the key store is unusable or the certificate is not valid at the time `now`.
    """
    passwords = _passwords(store)
    data, is_pem = _read(store)
    if is_pem:
        found = _KEY_IN_PEM.search(data)
        if found is None:
            raise _refusal(store, "has no private key; put it into the same file, before or after the certificate")
        key = _load_key(store, found[0], passwords)
        chain = _certificates_of_pem(store, data)
    else:
        entries = _load_pkcs12(store, data, passwords)
        if entries.key is None or entries.cert is None:
            raise _refusal(store, "has no private key with its certificate; is it the trust store?")
        key = entries.key
        others = [other.certificate for other in entries.additional_certs]
        chain = [entries.cert.certificate, *_chain(entries.cert.certificate, others)]
    if not chain:
        raise _refusal(store, "has no certificate; put the server's own first, then the chain to its CA")
    own = chain[0]
    if own.public_key() != key.public_key():
        raise _refusal(store, "has a key that does not match its first certificate; use a matching pair")
    _check_time(store, own, now)
    return KeyEntry(
        key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()),
        b"".join(certificate.public_bytes(serialization.Encoding.PEM) for certificate in chain),
    )


def read_trust_store(store: StoreFile) -> tuple[x509.Certificate, ...]:
    """Loads the trusted certificates. Raises a ConfigError that gives the file and how to fix it."""
    passwords = _passwords(store)
    data, is_pem = _read(store)
    if is_pem:
        trusted = _certificates_of_pem(store, data)
    else:
        entries = _load_pkcs12(store, data, passwords)
        trusted = [other.certificate for other in entries.additional_certs]
        if entries.cert is not None:
            # Nothing distinguishes the key's chain from the trusted certificates, so one copy of each certificate of
            # the chain is removed. A CA that is also meant to be trusted remains, because the file has it twice.
            for certificate in _chain(entries.cert.certificate, trusted):
                trusted.remove(certificate)
    if not trusted:
        raise _refusal(
            store, "has no trusted certificate; add one: keytool -importcert -alias ca -file ca.pem -keystore FILE"
        )
    return tuple(trusted)


def _passwords(store: StoreFile) -> list[bytes]:
    """Returns the candidates for a key store's or trust store's password: the configured text in each likely encoding.

    Raises ConfigError if the password file is unreadable.
    """
    if not store.password_path:
        written = store.password.encode("utf-8", "surrogateescape")
        # ZooKeeper reads a zoo.cfg as Latin-1, even if it is saved as UTF-8.
        return list(dict.fromkeys((written, written.decode("latin-1").encode())))
    try:
        content = read_bytes(store.password_path)
    except OSError as error:
        path_key = store.key.replace(".location", ".passwordPath")
        raise ConfigError(f"{path_key} {store.password_path}: can't be read ({error.strerror})") from error
    # ZooKeeper uses every byte of the file except one final line feed.
    passwords = [content.removesuffix(b"\n")]
    with contextlib.suppress(OSError):  # Random bytes may begin like UTF-16.
        text = decode_text(content)
        passwords += [text.rstrip("\n").encode(), text.strip().encode()]
    return list(dict.fromkeys(passwords))


def _read(store: StoreFile) -> tuple[bytes, bool]:
    """Returns the content of a key store or trust store file, and True if the format is PEM. Raises ConfigError."""
    try:
        data = read_bytes(store.path)
        pem = decode_pem(data)
    except OSError as error:
        raise _refusal(store, f"can't be read ({error.strerror}); give the path of a readable file") from error
    if data.startswith(_JKS):
        path = store.path
        raise _refusal(
            store,
            "is in the JKS format, which is not supported; convert it and use the new file: keytool "
            f"-importkeystore -srckeystore {path} -destkeystore {path}.p12 -deststoretype PKCS12",
        )
    return (data, False) if pem is None else (plain_certificates(pem), True)


def _open(load: Callable[[bytes], _Opened], passwords: Sequence[bytes]) -> _Opened:
    """Tries `load` with each password and returns the first result. Raises the last ValueError if all fail."""
    for password in passwords[:-1]:
        with contextlib.suppress(ValueError):
            return load(password)
    return load(passwords[-1])


def _load_pkcs12(store: StoreFile, data: bytes, passwords: Sequence[bytes]) -> pkcs12.PKCS12KeyAndCertificates:
    # PKCS12 passwords are text, and the library fails with other errors than ValueError for bytes that are not.
    texts = [password.decode("utf-8", "replace").replace("\0", "\ufffd").encode() for password in passwords]
    try:
        return _open(lambda password: pkcs12.load_pkcs12(data, password), texts)
    except ValueError as error:
        if "assword" in str(error):
            raise _refusal(store, f"can't be opened with this password; correct {_password_key(store)}") from error
        raise _refusal(store, "is neither PEM nor PKCS12; convert it with keytool or openssl pkcs12") from error


def _load_key(store: StoreFile, pem: bytes, passwords: Sequence[bytes]) -> PrivateKeyTypes:
    if b"ENCRYPTED" not in pem:
        try:
            return serialization.load_pem_private_key(pem, None)
        except ValueError as error:
            raise _refusal(store, f"has a private key that can't be read: {error}") from error
    given = [password for password in passwords if password]
    if not given:
        raise _refusal(store, f"has an encrypted key; give its password in {_password_key(store)}")
    try:
        return _open(lambda password: serialization.load_pem_private_key(pem, password), given)
    except ValueError as error:
        raise _refusal(store, f"has a key that this password does not open; correct {_password_key(store)}") from error


def _certificates_of_pem(store: StoreFile, data: bytes) -> list[x509.Certificate]:
    if b"CERTIFICATE-----" not in data:
        return []
    try:
        return x509.load_pem_x509_certificates(data)
    except ValueError as error:
        raise _refusal(store, f"has a certificate that can't be read: {error}") from error


def _chain(own: x509.Certificate, others: Sequence[x509.Certificate]) -> list[x509.Certificate]:
    """Returns the issuer chain of the certificate `own`, built from `others` and starting with the direct issuer."""
    chain: list[x509.Certificate] = []
    last = own
    while last.issuer != last.subject:
        signer = next((other for other in others if other.subject == last.issuer and other not in chain), None)
        if signer is None:
            break
        chain.append(signer)
        last = signer
    return chain


def _check_time(store: StoreFile, own: x509.Certificate, now: datetime.datetime) -> None:
    if now > own.not_valid_after_utc:
        raise _refusal(store, f"has a certificate that expired on {own.not_valid_after_utc:%Y-%m-%d}; renew it")
    if now < own.not_valid_before_utc:
        since = f"{own.not_valid_before_utc:%Y-%m-%d %H:%M} UTC"
        raise _refusal(store, f"has a certificate that is not valid until {since}; check the clock, or wait")


def _password_key(store: StoreFile) -> str:
    return store.key.replace(".location", ".passwordPath" if store.password_path else ".password")


def _refusal(store: StoreFile, reason: str) -> ConfigError:
    return ConfigError(f"{store.key} {store.path}: {reason}")
