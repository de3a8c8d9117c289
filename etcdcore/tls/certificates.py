"""Builds the TLS contexts of a server's ports and of its peer connections from a `TlsConfig`.

Two rules follow etcd:
- Certificates and revocation lists are reloaded when their files change, so rotation needs no restart.
- If a trusted CA file is configured, clients must present a certificate.

`ServerTls.check_client` rejects a certificate that is revoked or whose name is not allowed, which OpenSSL does not
check here. It runs after the handshake and before any data is read.
"""

import datetime
import ipaddress
import ssl
from collections.abc import Sequence
from contextvars import ContextVar
from pathlib import Path
from typing import Final, final
from weakref import WeakKeyDictionary

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from etcdcore.config.cipher_suites import CIPHER_SUITES
from etcdcore.config.errors import ConfigError
from etcdcore.config.settings import TlsConfig
from etcdcore.logs.logger import get_logger
from etcdcore.storage.file_ops import OsFileOps, replace_file
from etcdcore.storage.permissions import make_private_directory
from etcdcore.text_files import read_bytes
from etcdcore.tls.context import make_context
from etcdcore.tls.pem import decode_pem, read_credentials

_log = get_logger()

ALPN_PROTOCOLS: Final = ("h2", "http/1.1")
_VERSIONS: Final = {"TLS1.2": ssl.TLSVersion.TLSv1_2, "TLS1.3": ssl.TLSVersion.TLSv1_3}
_SNI_NAMES: Final[ContextVar[list[str] | None]] = ContextVar("SNI names", default=None)
"""The list that records the server name (SNI) from the current task's TLS handshake, or None if not recording.

The list is needed because a failed handshake leaves no SSLObject to read the name from.
"""
_NOT_ALLOWED: Final = "client certificate authentication failed"
"""etcd's error text for a certificate whose name is not among the configured allowed names.

Despite the word "client", etcd also uses the text for the server certificate of an outgoing peer connection.
"""
CRL_BYTES_MAX: Final = 256 << 20
_DAYS_PER_YEAR: Final = 365


class TlsRefused(Exception):
    """A certificate passed verification, but is revoked or has no allowed name. The message is meant for the log."""


@final
class ServerTls:
    """The TLS context and the client certificate checks of one listening port.

    `context` stays the same object when the certificate files are reloaded.
    """

    def __init__(self, tls: TlsConfig) -> None:
        """Loads the certificate files. Raises ConfigError if one is missing or invalid."""
        self._tls: Final = tls
        self._names: Final[WeakKeyDictionary[ssl.SSLObject | ssl.SSLSocket, str]] = WeakKeyDictionary()
        self._files: Final = (Path(tls.cert_file), Path(tls.key_file))
        self._stamp = _stamp(*self._files)
        self._current = self._make_context()
        self._crl: Final = None if not tls.crl_file else _RevokedSerials(Path(tls.crl_file))
        self.context: Final = self._make_context()
        self.context.sni_callback = self._choose_certificate

    @property
    def wants_client_certificate(self) -> bool:
        return self._tls.client_cert_auth or bool(self._tls.trusted_ca_file)

    def check_client(self, ssl_object: ssl.SSLObject | ssl.SSLSocket) -> str:
        """Checks the client's certificate and returns its common name, or "" if there is none. Raises TlsRefused."""
        encoded = ssl_object.getpeercert(binary_form=True)
        if encoded is None:
            return ""
        certificate = x509.load_der_x509_certificate(encoded)
        name = common_name(certificate)
        if self._crl is not None and certificate.serial_number in self._crl.serials():
            raise TlsRefused(f"the certificate with serial number {certificate.serial_number} of {name!r} is revoked")
        _check_allowed(self._tls, certificate)
        return name

    def handshake_began(self) -> list[str]:
        """Starts recording the server name (SNI) that the client sends in the current task's next TLS handshake.

        Returns an empty list, to which the name is added even if the handshake fails.
        """
        names: list[str] = []
        _SNI_NAMES.set(names)
        return names

    def server_name(self, ssl_object: ssl.SSLObject | ssl.SSLSocket) -> str:
        """Returns the SNI name that the client sent, or an empty string."""
        return self._names.get(ssl_object, "")

    def _choose_certificate(self, ssl_object: ssl.SSLObject, name: str | None, context: ssl.SSLContext) -> None:
        """The SNI callback of each TLS handshake: records the server name and selects the latest certificate."""
        if name:
            self._names[ssl_object] = name
            asked = _SNI_NAMES.get()
            if asked is not None:
                asked.append(name)
        stamp = _stamp(*self._files)
        if stamp != self._stamp:
            try:
                self._current = self._make_context()
                self._stamp = stamp
                _log.info("certificate read again", cert_file=self._tls.cert_file)
            except ConfigError as error:
                # A rotation may be in progress. Keep the last good certificate; the next handshake retries.
                _log.warning("certificate not readable, the last one is used on", error=str(error))
        ssl_object.context = self._current

    def _make_context(self) -> ssl.SSLContext:
        tls = self._tls
        verify_mode = ssl.CERT_REQUIRED if self.wants_client_certificate else ssl.CERT_NONE
        context = _context_of(tls, tls.cert_file, tls.key_file, is_server=True, verify_mode=verify_mode)
        context.set_alpn_protocols(list(ALPN_PROTOCOLS))
        return context


def client_context(tls: TlsConfig) -> ssl.SSLContext:
    """Builds the context for outgoing peer connections from the peer port's settings. Raises ConfigError.

    With `auto_tls` and no trusted CA, peers have self-signed certificates, so connections are encrypted but not
    verified.
    """
    verify_mode = ssl.CERT_NONE if tls.auto_tls and not tls.trusted_ca_file else ssl.CERT_REQUIRED
    cert_file, key_file = tls.client_cert_file or tls.cert_file, tls.client_key_file or tls.key_file
    return _context_of(tls, cert_file, key_file, is_server=False, verify_mode=verify_mode)


def _context_of(
    tls: TlsConfig, cert_file: str, key_file: str, *, is_server: bool, verify_mode: ssl.VerifyMode
) -> ssl.SSLContext:
    try:
        credentials = read_credentials(ca_file=tls.trusted_ca_file, cert_file=cert_file, key_file=key_file)
        context = make_context(credentials, is_server=is_server, verify_mode=verify_mode)
    except ssl.SSLError as error:
        raise ConfigError(str(error)) from error
    except OSError as error:
        is_ca = error.filename == tls.trusted_ca_file
        origin = f"trusted CA file {error.filename}" if is_ca else f"certificate {cert_file} with key {key_file}"
        raise ConfigError(f"{origin} can't be used: {error}") from error
    _set_versions(context, tls)
    return context


def check_names(tls: TlsConfig, ssl_object: ssl.SSLObject) -> None:
    """Checks the certificate of a peer to which this member has connected. Raises TlsRefused.

    If `tls` lists allowed common names or host names, the certificate must have one of them.
    """
    encoded = ssl_object.getpeercert(binary_form=True)
    if encoded is not None and (tls.allowed_cns or tls.allowed_hostnames):
        _check_allowed(tls, x509.load_der_x509_certificate(encoded))


def _check_allowed(tls: TlsConfig, certificate: x509.Certificate) -> None:
    name = common_name(certificate)
    if tls.allowed_cns and name not in tls.allowed_cns:
        raise TlsRefused(f"{_NOT_ALLOWED}: common name {name!r} is none of the allowed {', '.join(tls.allowed_cns)}")
    if tls.allowed_hostnames and not any(_has_name(certificate, allowed) for allowed in tls.allowed_hostnames):
        hosts = ", ".join(tls.allowed_hostnames)
        raise TlsRefused(f"{_NOT_ALLOWED}: the certificate of {name!r} is for none of {hosts}")


@final
class _RevokedSerials:
    """The serial numbers in a revocation list (PEM or DER). The file is reloaded when it changes."""

    def __init__(self, path: Path) -> None:
        self._path: Final = path
        self._stamp = _stamp(path)
        self._serials = self._read()

    def serials(self) -> frozenset[int]:
        stamp = _stamp(self._path)
        if stamp != self._stamp:
            try:
                self._serials = self._read()
                self._stamp = stamp
            except ConfigError as error:
                _log.warning("revocation list not readable, the last one is used on", error=str(error))
        return self._serials

    def _read(self) -> frozenset[int]:
        try:
            data = read_bytes(self._path, bytes_max=CRL_BYTES_MAX)
            pem = decode_pem(data)
            revoked = x509.load_der_x509_crl(data) if pem is None else x509.load_pem_x509_crl(pem)
        except OSError as error:
            raise ConfigError(f"revocation list {self._path} can't be read: {error}") from error
        except ValueError as error:
            raise ConfigError(f"revocation list {self._path} can't be read: expected PEM or DER ({error})") from error
        return frozenset(entry.serial_number for entry in revoked)


def _stamp(*paths: Path) -> tuple[tuple[int, int, int], ...]:
    """Returns (mtime, inode, size) of each file to detect changes, with zeros for a missing file."""
    found = []
    for path in paths:
        try:
            status = path.stat()
        except OSError:
            found.append((0, 0, 0))
        else:
            found.append((status.st_mtime_ns, status.st_ino, status.st_size))
    return tuple(found)


def _set_versions(context: ssl.SSLContext, tls: TlsConfig) -> None:
    context.minimum_version = _VERSIONS[tls.min_version or "TLS1.2"]
    if tls.max_version:
        context.maximum_version = _VERSIONS[tls.max_version]
    if tls.cipher_suites:
        context.set_ciphers(":".join(CIPHER_SUITES[suite] for suite in tls.cipher_suites))


def common_name(certificate: x509.Certificate) -> str:
    """Returns the common name of the certificate's subject, or an empty string."""
    names = certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    return str(names[0].value) if names else ""


def _has_name(certificate: x509.Certificate, hostname: str) -> bool:
    """Returns whether a subject alternative name matches the IP address or host name. A wildcard matches one label."""
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return False
    try:
        return ipaddress.ip_address(hostname) in names.get_values_for_type(x509.IPAddress)
    except ValueError:
        return any(_matches(pattern, hostname) for pattern in names.get_values_for_type(x509.DNSName))


def _matches(pattern: str, hostname: str) -> bool:
    pattern, hostname = pattern.lower().rstrip("."), hostname.lower().rstrip(".")
    if pattern.startswith("*."):
        return "." in hostname and hostname.partition(".")[2] == pattern[2:]
    return pattern == hostname


def self_signed(directory: Path, hosts: Sequence[str], tls: TlsConfig) -> TlsConfig:
    """Returns a copy of `tls` that uses the self-signed certificate in `directory`.

    If the directory has no certificate, one is generated for `hosts`. Raises ConfigError.
    """
    cert_path, key_path = directory / "cert.pem", directory / "key.pem"
    if not (cert_path.exists() and key_path.exists()):
        if tls.validity_years < 1:
            raise ConfigError(f"--self-signed-cert-validity must be at least 1 year, got {tls.validity_years}")
        try:
            make_private_directory(directory)
            _write_certificate(cert_path, key_path, hosts, tls.validity_years)
        except OSError as error:
            raise ConfigError(f"no certificate can be made in {directory}: {error.strerror}") from error
        _log.info("self-signed certificate made", cert_file=str(cert_path), hosts=list(hosts))
    return TlsConfig(
        cert_file=str(cert_path),
        key_file=str(key_path),
        cipher_suites=tls.cipher_suites,
        min_version=tls.min_version,
        max_version=tls.max_version,
        auto_tls=True,
    )


def _write_certificate(cert_path: Path, key_path: Path, hosts: Sequence[str], years: int) -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.ORGANIZATION_NAME, "etcd")])
    now = datetime.datetime.now(datetime.UTC)
    usage = x509.KeyUsage(True, False, True, False, False, False, False, False, False)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(minutes=1))
        .not_valid_after(now + datetime.timedelta(days=_DAYS_PER_YEAR * min(years, datetime.MAXYEAR - now.year)))
        .add_extension(x509.SubjectAlternativeName([_general_name(host) for host in hosts]), critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(
            x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]), critical=False
        )
        .sign(key, hashes.SHA256())
    )
    ops = OsFileOps()
    replace_file(
        ops,
        key_path,
        key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()),
    )
    replace_file(ops, cert_path, certificate.public_bytes(serialization.Encoding.PEM))


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)
