"""Builds the TLS context of the client ports, and extracts a client's identity from the client's certificate.

With `client.certReload`, each handshake checks the key store and trust store files and reloads them if they have
changed. If loading fails, for example during a rotation, the previous certificates stay in use. ZooKeeper uses a file
watcher instead.

OpenSSL verifies client certificates. As in Java, every certificate in the trust store is a trust anchor, even if it is
not a CA. Unlike in Java, a trust anchor is rejected once it has expired.

Source: ZooKeeper ClientX509Util.createNettySslContextForServer, X509AuthenticationProvider.handleAuthentication.
"""

import datetime
import os
import ssl
from collections.abc import Iterable
from typing import Final, final

import structlog
from cryptography import x509
from cryptography.hazmat.primitives import serialization

from etcdcore.tls.context import make_context
from etcdcore.tls.pem import Credentials
from zkbridge.config.sources import ConfigError
from zkbridge.config.tls import StoreFile, TlsSettings
from zkbridge.tls.cipher_suites import CipherChoice, choose_ciphers
from zkbridge.tls.stores import read_key_store, read_trust_store
from zkbridge.tree.x500 import name_of_subject

__all__ = ["PortTls"]

_log = structlog.get_logger()

_VERSIONS: Final = {"TLSv1.2": ssl.TLSVersion.TLSv1_2, "TLSv1.3": ssl.TLSVersion.TLSv1_3}
_VERIFY_MODES: Final = {"need": ssl.CERT_REQUIRED, "want": ssl.CERT_OPTIONAL, "none": ssl.CERT_NONE}


@final
class PortTls:
    """The TLS configuration of the client ports.

    A listening socket uses `context`, which stays the same object when the certificates are reloaded.
    """

    def __init__(self, settings: TlsSettings) -> None:
        """Loads the key store and the trust store. Raises a ConfigError that gives the file and how to fix it."""
        self._settings: Final = settings
        versions = tuple(_VERSIONS[name] for name in settings.protocols)
        suites = settings.cipher_suites
        self._ciphers: Final = choose_ciphers(suites, versions) if suites else CipherChoice("", versions)
        self._stamp = self._files_stamp()
        self._current = self._make_context()
        self.context: Final = self._current
        if settings.reloads:
            self.context.sni_callback = self._choose_certificate

    @property
    def unknown_suites(self) -> tuple[str, ...]:
        """The configured cipher suites that OpenSSL does not have."""
        return self._ciphers.unknown

    def subject_of(self, ssl_object: ssl.SSLObject) -> str | None:
        """Returns the subject of the client's certificate in Java's format, or None if the client sent none."""
        encoded = ssl_object.getpeercert(binary_form=True)
        if encoded is None:
            return None
        return name_of_subject(x509.load_der_x509_certificate(encoded).subject.public_bytes())

    def _choose_certificate(self, ssl_object: ssl.SSLObject, name: str | None, context: ssl.SSLContext) -> None:
        """The SNI callback of each handshake: reloads changed certificate files and selects the newest TLS context."""
        stamp = self._files_stamp()
        if stamp != self._stamp:
            # Record the change first, so that a broken file is logged only once.
            self._stamp = stamp
            try:
                self._current = self._make_context()
                _log.info("certificates_read_again", key_store=self._settings.key_store.path)
            except ConfigError as error:
                _log.warning("certificates_not_readable", reason=str(error), cure="the previous ones stay in use")
        ssl_object.context = self._current

    def _stores(self) -> Iterable[StoreFile]:
        settings = self._settings
        return (settings.key_store,) if settings.trust_store is None else (settings.key_store, settings.trust_store)

    def _files_stamp(self) -> tuple[tuple[int, int, int], ...]:
        """Returns (mtime, inode, size) of the key store, the trust store and their password files, to detect changes.

        A missing file gives zeros.
        """
        found = []
        for store in self._stores():
            for path in (store.path, store.password_path):
                try:
                    status = os.stat(path)
                except OSError:
                    found.append((0, 0, 0))
                else:
                    found.append((status.st_mtime_ns, status.st_ino, status.st_size))
        return tuple(found)

    def _make_context(self) -> ssl.SSLContext:
        settings = self._settings
        key_store, trust_store = settings.key_store, settings.trust_store
        entry = read_key_store(key_store, datetime.datetime.now(datetime.UTC))
        trusted = () if trust_store is None else read_trust_store(trust_store)
        credentials = Credentials(
            authorities=b"".join(one.public_bytes(serialization.Encoding.PEM) for one in dict.fromkeys(trusted)),
            chain=entry.chain,
            key=entry.key,
            authorities_origin="" if trust_store is None else f"{trust_store.key} {trust_store.path}",
            chain_origin=f"{key_store.key} {key_store.path}: its certificate",
        )
        try:
            # The mode is set afterwards: without a trust store no client is trusted, not even by the system's roots.
            context = make_context(credentials, is_server=True, verify_mode=ssl.CERT_NONE)
        except ssl.SSLError as error:
            raise ConfigError(str(error)) from error
        context.verify_mode = _VERIFY_MODES[settings.client_auth]
        if self._ciphers.names:
            context.set_ciphers(self._ciphers.names)
        context.minimum_version, context.maximum_version = self._ciphers.versions[0], self._ciphers.versions[-1]
        context.options |= ssl.OP_NO_RENEGOTIATION
        return context
