"""Reads PEM files for zkbridge and etcdcore, and normalizes them so that OpenSSL, grpcio and `cryptography` parse them.

The result is ASCII with LF line ends, whatever the encoding of the file. Indentation of the whole file, blanks at line
ends and empty lines are dropped. Blocks that were concatenated without a line end are separated.
"""

import base64
import binascii
import errno
import os
import re
import textwrap
from dataclasses import dataclass, field
from typing import Final

from etcdcore.text_files import decode_text, read_bytes

_BEGIN: Final = "-----BEGIN "
# An empty line ends the headers of a key that is encrypted in the traditional format, so that one stays.
_EMPTY_LINES: Final = re.compile(r"^(DEK-Info:.*\n\n)?\n*", re.MULTILINE)
_OTHER_CERTIFICATE: Final = re.compile(
    rb"^-----BEGIN (TRUSTED|X509) CERTIFICATE-----\n([A-Za-z0-9+/=\n]+)-----END \1 CERTIFICATE-----$", re.MULTILINE
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Credentials:
    """The PEM data of one end of a TLS connection. Parts that were not given are empty."""

    authorities: bytes = b""
    chain: bytes = b""
    key: bytes = field(default=b"", repr=False)
    authorities_origin: str = "the trusted certificates"
    """How error messages refer to the source of the CA certificates, such as a file name."""
    chain_origin: str = "the certificate"
    """How error messages refer to the source of the certificate chain and the private key, such as a file name."""


def read_credentials(
    *, ca_file: str = "", cert_file: str = "", key_file: str = "", ca_data: bytes = b""
) -> Credentials:
    """Reads the CA certificates, the certificate chain and the private key from the given files. Raises OSError.

    Without `key_file`, the key is expected in `cert_file`. If a CA is an OpenSSL `TRUSTED CERTIFICATE` block, its trust
    settings are kept, and the TLS library obeys them.
    """
    authorities = read_pem(ca_file) if ca_file else b""
    if ca_data:
        authorities += _required_pem(ca_data, "ca_data")
    chain = plain_certificates(read_pem(cert_file)) if cert_file else b""
    return Credentials(
        authorities=authorities,
        chain=chain,
        key=read_pem(key_file) if key_file else chain,
        authorities_origin=f"trusted CA file {ca_file}" if ca_file else "ca_data",
        chain_origin=f"certificate {cert_file} with key {key_file or cert_file}",
    )


def read_pem(path: str | os.PathLike[str]) -> bytes:
    """Reads a PEM file. Raises OSError, also for a file without a PEM block."""
    return _required_pem(read_bytes(path), os.fspath(path))


def decode_pem(data: bytes) -> bytes | None:
    """Returns the content of a PEM file as normalized ASCII, or None if the content is not PEM.

    Raises OSError for damaged UTF-16 or UTF-32.
    """
    text = decode_text(data).replace("\ufeff", "")
    if _BEGIN not in text:
        return None
    text = text.replace(f"-----{_BEGIN}", f"-----\n{_BEGIN}")
    text = textwrap.dedent("".join(f"{line.rstrip()}\n" for line in text.split("\n")))
    return _EMPTY_LINES.sub(r"\1", text).encode("ascii", "replace")


def plain_certificates(pem: bytes) -> bytes:
    """Rewrites each `TRUSTED CERTIFICATE` and `X509 CERTIFICATE` block of normalized PEM as a `CERTIFICATE` block."""
    return _OTHER_CERTIFICATE.sub(_plain_certificate, pem)


def _required_pem(data: bytes, origin: str) -> bytes:
    try:
        pem = decode_pem(data)
    except OSError as error:
        error.filename = origin
        raise
    if pem is None:
        raise OSError(errno.EINVAL, f"expected PEM, but there is no line that starts with {_BEGIN.strip()}", origin)
    return pem


def _plain_certificate(block: re.Match[bytes]) -> bytes:
    try:
        der = base64.b64decode(block[2])
    except binascii.Error:
        return block[0].replace(block[1] + b" ", b"")  # The caller's parser reports the damage.
    # `openssl x509 -trustout` appends its trust settings to the certificate, which is the first DER element.
    length_bytes = int.from_bytes(der[1:2]) & 0x7F
    end = 2 + length_bytes + int.from_bytes(der[2 : 2 + length_bytes])
    body = "\n".join(textwrap.wrap(base64.b64encode(der[:end]).decode(), 64))
    return f"{_BEGIN}CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----".encode()
