"""A certificate authority for tests, which issues and revokes server and client certificates."""

import base64
import datetime
import ipaddress
import ssl
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

_NOW = datetime.datetime.now(datetime.UTC)
_DAY = datetime.timedelta(days=1)


@dataclass(frozen=True)
class Pair:
    """The file paths of a certificate and its private key, and the certificate's serial number."""

    cert_file: str
    key_file: str
    serial: int


class Authority:
    """A certificate authority whose certificate is in `ca_file`. With a parent it is an intermediate CA.

    Its certificate has no key usage extension, like a root created by a plain `openssl req -x509`.
    """

    def __init__(self, directory: Path, name: str = "test authority", parent: "Authority | None" = None) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self._directory = directory
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        self._serial = 1000
        certificate = (
            _builder(self._name, (parent or self)._name, self._key, 1)
            .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(self._key.public_key()), critical=False)
            .sign((parent or self)._key, hashes.SHA256())
        )
        self.ca_file = str(directory / "ca.pem")
        Path(self.ca_file).write_bytes(certificate.public_bytes(serialization.Encoding.PEM))

    def issue(
        self,
        file: str,
        common_name: str = "",
        hosts: tuple[str, ...] = ("localhost", "127.0.0.1"),
        *,
        organization: str = "",
        days: tuple[int, int] = (-1, 30),
        usage: x509.ObjectIdentifier | None = None,
    ) -> Pair:
        """Issues a certificate and writes `<file>.pem` and `<file>-key.pem`, replacing existing files.

        `days` gives the start and the end of the validity period in days from now.
        """
        key = ec.generate_private_key(ec.SECP256R1())
        self._serial += 1
        parts = ((NameOID.ORGANIZATION_NAME, organization), (NameOID.COMMON_NAME, common_name))
        subject = x509.Name([x509.NameAttribute(kind, text) for kind, text in parts if text])
        builder = _builder(subject, self._name, key, self._serial, days)
        if usage is not None:
            builder = builder.add_extension(x509.ExtendedKeyUsage([usage]), critical=False)
        names = [_general_name(host) for host in hosts]
        if names:
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=not common_name)
        authority = x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key())
        certificate = builder.add_extension(authority, critical=False).sign(self._key, hashes.SHA256())
        cert_path, key_path = self._directory / f"{file}.pem", self._directory / f"{file}-key.pem"
        key_path.write_bytes(
            key.private_bytes(
                serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
            )
        )
        cert_path.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
        return Pair(str(cert_path), str(key_path), self._serial)

    def revoke(self, *pairs: Pair) -> str:
        """Writes a revocation list of exactly these certificates, in DER as etcd requires, and returns its path."""
        builder = (
            x509.CertificateRevocationListBuilder()
            .issuer_name(self._name)
            .last_update(_NOW - _DAY)
            .next_update(_NOW + _DAY)
        )
        for pair in pairs:
            revoked = x509.RevokedCertificateBuilder().serial_number(pair.serial).revocation_date(_NOW - _DAY).build()
            builder = builder.add_revoked_certificate(revoked)
        path = self._directory / "crl.der"
        path.write_bytes(builder.sign(self._key, hashes.SHA256()).public_bytes(serialization.Encoding.DER))
        return str(path)


# What `openssl x509 -trustout` appends with `-addtrust` or `-addreject` for serverAuth and clientAuth.
_BOTH_USES = bytes.fromhex("06082b0601050507030106082b06010505070302")
TRUSTED_FOR_TLS = b"\x30\x16\x30\x14" + _BOTH_USES
REJECTED_FOR_TLS = b"\x30\x16\xa0\x14" + _BOTH_USES


def trusted_certificate(pem: str, trust_settings: bytes = b"") -> str:
    """Converts a PEM certificate to OpenSSL's `TRUSTED CERTIFICATE` format."""
    body = base64.encodebytes(ssl.PEM_cert_to_DER_cert(pem) + trust_settings).decode()
    return f"-----BEGIN TRUSTED CERTIFICATE-----\n{body}-----END TRUSTED CERTIFICATE-----\n"


def _builder(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePrivateKey,
    serial: int,
    days: tuple[int, int] = (-1, 30),
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(serial)
        .not_valid_before(_NOW + days[0] * _DAY)
        .not_valid_after(_NOW + days[1] * _DAY)
    )


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)
