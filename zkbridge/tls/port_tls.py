"""The TLS of the ports for clients: a context out of the stores, and who a client's certificate makes it.

With `client.certReload` the stores are looked at in each handshake and read again if they changed; what can't be read,
say in the middle of a rotation, leaves the last good ones in use. ZooKeeper watches the files instead.

Who signs is checked by OpenSSL, as a Java server does it: a certificate of the trust store is trusted itself, also if
it is nobody's authority. Differs: one that has expired is not, even then.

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
    """`context` is for the listener and stays the same while certificates change."""

    def __init__(self, settings: TlsSettings) -> None:
        """Raises ConfigError, which names the file and the cure."""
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
        """Cipher suites that were asked for and don't exist here."""
        return self._ciphers.unknown

    def subject_of(self, ssl_object: ssl.SSLObject) -> str | None:
        """The subject of the certificate that the client showed, as Java prints it; None if it showed none."""
        encoded = ssl_object.getpeercert(binary_form=True)
        if encoded is None:
            return None
        return name_of_subject(x509.load_der_x509_certificate(encoded).subject.public_bytes())

    def _choose_certificate(self, ssl_object: ssl.SSLObject, name: str | None, context: ssl.SSLContext) -> None:
        """Called in each handshake: hands it what the files hold now."""
        stamp = self._files_stamp()
        if stamp != self._stamp:
            # Once for each change: files that stay broken are told once.
            self._stamp = stamp
            try:
                self._current = self._make_context()
                _log.info("certificates_read_again", key_store=self._settings.key_store.path)
            except ConfigError as error:
                _log.warning("certificates_not_readable", reason=str(error), cure="the last ones are used on")
        ssl_object.context = self._current

    def _stores(self) -> Iterable[StoreFile]:
        settings = self._settings
        return (settings.key_store,) if settings.trust_store is None else (settings.key_store, settings.trust_store)

    def _files_stamp(self) -> tuple[tuple[int, int, int], ...]:
        """Changes when a file does. Zeros for one that is missing."""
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
