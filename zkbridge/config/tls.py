"""Reads the TLS settings for clients. The package `zkbridge.tls` loads the key store and the trust store.

Source: ZooKeeper ClientX509Util, X509Util, QuorumPeerConfig.parseProperties, NettyServerCnxnFactory.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from zkbridge.config.addresses import every_interface, flag_address
from zkbridge.config.sources import Sources, comma_list
from zkbridge.config.table import settings
from zkbridge.config.table.setting import Text, from_setting
from zkbridge.config.table.settings import TLS_PROTOCOLS
from zkbridge.config.zoo_cfg import HAS_NO_EFFECT

__all__ = ["SUITES_OF_TLS_13", "StoreFile", "TlsSettings", "tls_settings", "unused_tls_keys_note"]

SUITES_OF_TLS_13: Final = frozenset(
    ("TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256")
)
_TLS_PREFIXES: Final = ("ssl.", "client.certReload", "X509AuthenticationProvider.", "netty.server.outstanding")
_NEVER_USED_PREFIXES: Final = ("ssl.quorum.", "ssl.sslProvider", "ssl.hostnameVerification")


@dataclass(frozen=True, slots=True)
class StoreFile:
    """The path and the password of a key store or a trust store."""

    key: str
    """The zoo.cfg key that sets the path, for error messages."""
    path: str
    password: str = field(default="", repr=False)
    password_path: str = ""
    """The path of a file that holds the password. It overrides `password`."""


@dataclass(frozen=True, slots=True)
class TlsSettings:
    """The TLS settings for clients. They apply to a dedicated TLS port, to the plaintext port, or to both."""

    key_store: StoreFile
    trust_store: StoreFile | None = None
    host: str = ""
    """The address on which the dedicated TLS port listens; empty for all interfaces."""
    port: int | None = None
    """The client port that accepts only TLS; None if TLS clients share the plaintext client port."""
    is_mixed: bool = from_setting(settings.PORT_UNIFICATION)
    client_auth: str = from_setting(settings.CLIENT_AUTH)
    protocols: tuple[str, ...] = TLS_PROTOCOLS
    cipher_suites: tuple[str, ...] = ()
    """The Java names of the allowed cipher suites; empty for OpenSSL's defaults."""
    reloads: bool = from_setting(settings.CERT_RELOAD)
    handshake_timeout_ms: int = settings.HANDSHAKE_TIMEOUT.default
    handshakes_max: int = settings.HANDSHAKES_MAX.default
    super_user: str = from_setting(settings.X509_SUPER_USER)


def tls_settings(sources: Sources) -> TlsSettings | None:
    """Returns the TLS settings, or None if no client port uses TLS. Adds any problems to `sources.errors`."""
    host, port = _secure_address(sources)
    if port is None and not sources.boolean(settings.PORT_UNIFICATION):
        return None
    by_flag = sources.flag(settings.SECURE_CLIENT_ADDR) is not None
    key = settings.SECURE_CLIENT_PORT.key if port is not None else settings.PORT_UNIFICATION.key
    origin = "--secure-client-addr" if by_flag else f"{sources.path}: {key}"
    key_store = _store(sources, settings.KEY_STORE, settings.KEY_STORE_PASSWORD, settings.KEY_STORE_PASSWORD_PATH)
    trust_store = _store(
        sources, settings.TRUST_STORE, settings.TRUST_STORE_PASSWORD, settings.TRUST_STORE_PASSWORD_PATH
    )
    values = sources.field_values(TlsSettings)
    if key_store is None:
        sources.errors.append(
            f"{origin}: needs the server's certificate; give --key-store FILE (ssl.keyStore.location)"
        )
        return None
    protocols = _protocols(sources)
    tls = TlsSettings(
        key_store=key_store,
        trust_store=trust_store,
        host=host,
        port=port,
        protocols=protocols,
        cipher_suites=_cipher_suites(sources, protocols),
        handshake_timeout_ms=sources.number(settings.HANDSHAKE_TIMEOUT) or settings.HANDSHAKE_TIMEOUT.default,
        handshakes_max=sources.number(settings.HANDSHAKES_MAX) or settings.HANDSHAKES_MAX.default,
        **values,
    )
    if trust_store is None and tls.client_auth == "need":
        sources.errors.append(
            f"{origin}: client certificates are required, but no CA is trusted; give --trust-store FILE "
            "(ssl.trustStore.location), or --client-auth none (ssl.clientAuth)"
        )
    return tls


def unused_tls_keys_note(keys: Iterable[str]) -> str:
    """Returns a log message saying that the TLS keys among `keys` have no effect, because no port uses TLS.

    Returns "" if there are no such keys.
    """
    found = [key for key in keys if key.startswith(_TLS_PREFIXES) and not key.startswith(_NEVER_USED_PREFIXES)]
    if not found:
        return ""
    return f"{', '.join(found)}: no effect here: neither secureClientPort nor client.portUnification enables TLS"


def _secure_address(sources: Sources) -> tuple[str, int | None]:
    address = flag_address(sources, settings.SECURE_CLIENT_ADDR, 2281)
    if address is not None:
        return address
    port = sources.number(settings.SECURE_CLIENT_PORT)
    if port >= 0:
        return every_interface(sources.host(settings.SECURE_CLIENT_PORT_ADDRESS)), port
    if sources.text(settings.SECURE_CLIENT_PORT_ADDRESS):
        sources.warnings.append(f"{sources.path}: secureClientPortAddress: {HAS_NO_EFFECT} without secureClientPort")
    return "", None


def _store(sources: Sources, location: Text, password: Text, password_path: Text) -> StoreFile | None:
    path = sources.text(location)
    if not path:
        return None
    # The password flag overrides the zoo.cfg, including its password file.
    has_flag = sources.flag(password) is not None
    return StoreFile(location.key, path, sources.text(password), "" if has_flag else sources.text(password_path))


def _protocols(sources: Sources) -> tuple[str, ...]:
    """Returns the TLS versions to accept. The default is TLS 1.2 and 1.3, as ZooKeeper's guide documents."""
    setting = settings.TLS_ENABLED_PROTOCOLS if sources.text(settings.TLS_ENABLED_PROTOCOLS) else settings.TLS_PROTOCOL
    names = comma_list(sources.text(setting)) or TLS_PROTOCOLS
    unknown = [name for name in names if name not in TLS_PROTOCOLS]
    if unknown:
        sources.errors.append(
            f"{sources.path}: {setting.key}: {unknown[0]!r} is not supported; use {' or '.join(TLS_PROTOCOLS)}"
        )
    return tuple(name for name in TLS_PROTOCOLS if name in names)


def _cipher_suites(sources: Sources, protocols: tuple[str, ...]) -> tuple[str, ...]:
    """Returns the configured cipher suites, and warns if they include only some of the TLS 1.3 suites.

    Python's `ssl` module can disable TLS 1.3, but it cannot choose among that version's suites.
    """
    suites = comma_list(sources.text(settings.CIPHER_SUITES))
    unlisted = sorted(SUITES_OF_TLS_13.difference(suites))
    if "TLSv1.3" in protocols and 0 < len(unlisted) < len(SUITES_OF_TLS_13):
        sources.warnings.append(
            f"{sources.path}: ssl.ciphersuites: the TLS 1.3 suites can't be restricted, so clients can also use "
            f"{' and '.join(unlisted)}; list none of the three to turn TLS 1.3 off"
        )
    return suites
