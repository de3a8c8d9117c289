"""Translates Java's cipher suite names into OpenSSL's.

Python cannot choose among the TLS 1.3 suites, so they are enabled or disabled together. As in Java, a TLS version is
disabled if the configured suites include none for that version.
"""

import re
import ssl
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from zkbridge.config.sources import ConfigError
from zkbridge.config.tls import SUITES_OF_TLS_13

__all__ = ["CipherChoice", "choose_ciphers"]

_KEY: Final = "ssl.ciphersuites"
_FORM: Final = re.compile(r"(?:TLS|SSL)_(?:RSA|([A-Z]+_[A-Z]+))_WITH_([A-Z0-9_]+)")


@dataclass(frozen=True, slots=True)
class CipherChoice:
    """The OpenSSL settings for a list of Java cipher suites.

    `names` is the argument of `SSLContext.set_ciphers` for TLS 1.2, or empty. `versions` are the TLS versions for which
    the list has a usable suite. `unknown` are the suites that OpenSSL lacks, which are ignored.
    """

    names: str
    versions: tuple[ssl.TLSVersion, ...]
    unknown: tuple[str, ...] = ()


def choose_ciphers(suites: Sequence[str], versions: Sequence[ssl.TLSVersion]) -> CipherChoice:
    """Translates Java cipher suite names into OpenSSL settings.

    Raises ConfigError if none of the suites is usable with one of the allowed TLS `versions`.
    """
    has_newer = not SUITES_OF_TLS_13.isdisjoint(suites)
    older = {suite: _name(suite) for suite in suites if suite not in SUITES_OF_TLS_13}
    names = ":".join(name for name in older.values() if name)
    left = tuple(version for version in versions if (has_newer if version is ssl.TLSVersion.TLSv1_3 else names))
    if not left:
        raise ConfigError(
            f"{_KEY} {','.join(suites)}: OpenSSL has none of them for the versions in ssl.enabledProtocols; add others"
        )
    return CipherChoice(names, left, tuple(suite for suite, name in older.items() if not name))


def _name(suite: str) -> str:
    """Returns OpenSSL's name for a TLS 1.2 suite, or "" if OpenSSL lacks the suite.

    For example, TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256 becomes ECDHE-RSA-AES128-SHA256. OpenSSL's names omit an RSA key
    exchange.
    """
    found = _FORM.fullmatch(suite)
    if found is not None:
        cipher = re.sub(r"^AES_(\d+)", r"AES\1", found[2]).replace("_CBC", "")
        if "CHACHA20" in cipher:
            cipher = cipher.removesuffix("_SHA256")
        name = "_".join(part for part in (found[1], cipher) if part).replace("_", "-")
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).set_ciphers(name)
            return name
        except ssl.SSLError:
            pass
    return ""
