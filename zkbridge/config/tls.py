"""TLS for clients: what flags and a zoo.cfg say of it. The files are read by `zkbridge.tls`, not here.

Source: ZooKeeper ClientX509Util, X509Util, QuorumPeerConfig.parseProperties, NettyServerCnxnFactory.
"""

from dataclasses import dataclass, field
from typing import Final

from zkbridge.config.addresses import every_interface, flag_address
from zkbridge.config.sources import Sources
from zkbridge.config.zoo_cfg import HAS_NO_EFFECT

__all__ = ["CLIENT_AUTH", "StoreFile", "TlsSettings", "tls_settings"]

CLIENT_AUTH: Final = ("need", "want", "none")
PROTOCOLS: Final = ("TLSv1.2", "TLSv1.3")
SUITES_OF_TLS_13: Final = frozenset(
    ("TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256")
)
HANDSHAKE_TIMEOUT_MS: Final = 5000
HANDSHAKES_MAX: Final = 4096
_KEYS_OF_TLS: Final = ("ssl.", "client.certReload", "X509AuthenticationProvider.", "netty.server.outstanding")
_KEYS_OF_OTHERS: Final = ("ssl.quorum.", "ssl.sslProvider", "ssl.hostnameVerification")


@dataclass(frozen=True, slots=True)
class StoreFile:
    """A file with certificates, and how it is opened. `key`: what the file of settings calls its location."""

    key: str
    path: str
    password: str = field(default="", repr=False)
    password_path: str = ""
    """A file that holds the password; it wins."""


@dataclass(frozen=True, slots=True)
class TlsSettings:
    """A port of its own, the port of plain clients too, or both."""

    key_store: StoreFile
    trust_store: StoreFile | None = None
    host: str = ""
    """Empty for every interface."""
    port: int | None = None
    """The port that speaks TLS alone. None: there is none, and `is_mixed`."""
    is_mixed: bool = False
    """Whether the port of plain clients takes those with TLS as well."""
    client_auth: str = "need"
    protocols: tuple[str, ...] = PROTOCOLS
    cipher_suites: tuple[str, ...] = ()
    """Java's names; empty for OpenSSL's choice."""
    reloads: bool = False
    """Whether changed files are read again."""
    handshake_timeout_ms: int = HANDSHAKE_TIMEOUT_MS
    handshakes_max: int = HANDSHAKES_MAX
    super_user: str = ""
    """Whose certificate may do anything, by its subject."""


def tls_settings(sources: Sources) -> TlsSettings | None:
    """None if no port is to speak TLS. What is wrong is added to the sources' errors."""
    host, port = _secure_address(sources)
    is_mixed = sources.boolean(None, "client.portUnification", False)
    if port is None and not is_mixed:
        return None
    by_flag = sources.flag("secure_client_addr") is not None
    key = "secureClientPort" if port is not None else "client.portUnification"
    asking = "--secure-client-addr" if by_flag else f"{sources.path}: {key}"
    key_store = _store(sources, "key_store", "ssl.keyStore")
    trust_store = _store(sources, "trust_store", "ssl.trustStore")
    client_auth = sources.choice("client_auth", "ssl.clientAuth", "need", CLIENT_AUTH)
    if key_store is None:
        sources.errors.append(
            f"{asking}: needs the server's certificate; give --key-store FILE (ssl.keyStore.location)"
        )
        return None
    if trust_store is None and client_auth == "need":
        sources.errors.append(
            f"{asking}: clients must show a certificate, and nobody says who signs it; give --trust-store FILE "
            "(ssl.trustStore.location), or --client-auth none (ssl.clientAuth)"
        )
    handshakes_max = sources.number(None, "netty.server.outstandingHandshake.limit", 0, is_raised=True)
    timeout_ms = sources.number(None, "ssl.handshakeDetectionTimeoutMillis", HANDSHAKE_TIMEOUT_MS, is_raised=True)
    protocols = _protocols(sources)
    return TlsSettings(
        key_store,
        trust_store,
        host,
        port,
        is_mixed,
        client_auth,
        protocols,
        _cipher_suites(sources, protocols),
        sources.boolean(None, "client.certReload", False),
        timeout_ms or HANDSHAKE_TIMEOUT_MS,
        handshakes_max or HANDSHAKES_MAX,
        sources.text(None, "X509AuthenticationProvider.superUser", ""),
    )


def unasked_keys(settings: dict[str, str]) -> str:
    """What a file says of TLS though no port speaks it, as a line for the log; empty if it says nothing."""
    keys = [key for key in settings if key.startswith(_KEYS_OF_TLS) and not key.startswith(_KEYS_OF_OTHERS)]
    if not keys:
        return ""
    return f"{', '.join(keys)}: no effect here: neither secureClientPort nor client.portUnification asks for TLS"


def _secure_address(sources: Sources) -> tuple[str, int | None]:
    address = flag_address(sources, "secure_client_addr", 2281)
    if address is not None:
        return address
    host = sources.text(None, "secureClientPortAddress", "")
    port = sources.number(None, "secureClientPort", -1, most=65535)
    if port >= 0:
        return every_interface(sources.host("secureClientPortAddress")), port
    if host:
        sources.warnings.append(f"{sources.path}: secureClientPortAddress: {HAS_NO_EFFECT} without secureClientPort")
    return "", None


def _store(sources: Sources, flag_key: str, zoo_key: str) -> StoreFile | None:
    path = sources.text(flag_key, f"{zoo_key}.location", "")
    if not path:
        return None
    password = sources.text(f"{flag_key}_password", f"{zoo_key}.password", "")
    # A flag for the password is meant to count.
    has_flag = sources.flag(f"{flag_key}_password") is not None
    password_path = "" if has_flag else sources.text(None, f"{zoo_key}.passwordPath", "")
    return StoreFile(f"{zoo_key}.location", path, password, password_path)


def _protocols(sources: Sources) -> tuple[str, ...]:
    """Without a word of the file both versions, as ZooKeeper's guide has it."""
    key = "ssl.enabledProtocols" if sources.text(None, "ssl.enabledProtocols", "") else "ssl.protocol"
    names = _names(sources.text(None, key, "")) or PROTOCOLS
    found = tuple(name for name in PROTOCOLS if name in names)
    unknown = [name for name in names if name not in PROTOCOLS]
    if unknown:
        sources.errors.append(
            f"{sources.path}: {key}: {unknown[0]!r} is not offered here; use {' or '.join(PROTOCOLS)}"
        )
    return found


def _cipher_suites(sources: Sources, protocols: tuple[str, ...]) -> tuple[str, ...]:
    """Python's `ssl` module can turn TLS 1.3 off, but it can't choose among that version's suites."""
    suites = _names(sources.text(None, "ssl.ciphersuites", ""))
    unlisted = sorted(SUITES_OF_TLS_13.difference(suites))
    if "TLSv1.3" in protocols and 0 < len(unlisted) < len(SUITES_OF_TLS_13):
        sources.warnings.append(
            f"{sources.path}: ssl.ciphersuites: the suites of TLS 1.3 can't be narrowed, so clients can also use "
            f"{' and '.join(unlisted)}; list none of the three to turn TLS 1.3 off"
        )
    return suites


def _names(text: str) -> tuple[str, ...]:
    return tuple(name.strip() for name in text.split(",") if name.strip())
