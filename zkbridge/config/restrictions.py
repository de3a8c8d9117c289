"""Prevents startup if the configuration requests an access restriction that the server would not enforce.

The tables in `config.table` cover most zoo.cfg keys. This module covers the keys and flags whose effect depends on the
server's ports, and the environment variables of other ZooKeeper container images.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.config.addresses import every_interface
from zkbridge.config.launch.image_variables import AskedRestriction
from zkbridge.config.sources import Sources
from zkbridge.config.table.settings import CLIENT_AUTH
from zkbridge.config.table.unused_keys import JVM_TLS_KEYS
from zkbridge.config.table.zoo_keys import KEY_MASKER, find_key
from zkbridge.config.zoo_cfg import is_off, java_int

__all__ = ["Exposure", "check_restrictions"]

_QUORUM: Final = "ssl.quorum."
_GIVE_FILES: Final = "give --peer-trusted-ca-file with --peer-cert-file and --peer-key-file"
_QUORUM_KEYS: Final = ("sslQuorum", "quorum.auth.", _QUORUM)


@dataclass(frozen=True, slots=True)
class Exposure:
    """The ports that a server would open with its configuration, and the access limits on those ports.

    A host of "" means all interfaces. A host of None means that the port stays closed.
    """

    client_host: str | None
    has_tls: bool
    admin_host: str | None
    ensemble: EnsembleSettings | None
    words: frozenset[str]
    is_login_required: bool
    connection_limits: Mapping[str, int]
    """The values of maxClientCnxns and maxCnxns, by key. 0 means no limit."""


def check_restrictions(sources: Sources, asked: Sequence[AskedRestriction], exposure: Exposure) -> None:
    """Adds an error to `sources` for each requested access restriction that the server would not enforce."""
    settings = sources.key_values
    faults = list(_quorum_faults(settings, exposure.ensemble))
    if exposure.has_tls or (exposure.ensemble is not None and _has_peer_tls(exposure.ensemble)):
        reason = "the JVM's TLS settings do not apply; remove it, and use ssl.enabledProtocols or ssl.ciphersuites"
        faults += [(key, reason) for key in JVM_TLS_KEYS if not is_off(settings.get(key, ""))]
    for key, reason in faults:
        if not any(error.startswith(f"{sources.path}: {key}: ") for error in sources.errors):
            sources.errors.append(f"{sources.path}: {key}: {reason}")
    sources.errors.extend(_flag_faults(sources, exposure))
    for one in asked:
        # As in those images, a key in the zoo.cfg overrides the variable.
        is_decided = one.key in settings or sources.has_flag_for(one.key)
        if not is_decided and not _holds(one, exposure):
            sources.errors.append(
                f"{one.variable}: restricts access, but is not applied here; write {one.key}="
                f"{KEY_MASKER.value(one.key, one.value)} into the zoo.cfg (or ZOO_CFG_EXTRA), or unset the variable"
            )


def _flag_faults(sources: Sources, exposure: Exposure) -> Iterator[str]:
    """Yields an error message if a flag requires clients or peers to present TLS certificates, but has no effect."""
    if not exposure.has_tls and (sources.flag(CLIENT_AUTH) or "").lower() == "need":
        yield "--client-auth need: no port uses TLS; give --secure-client-addr, or remove the flag"
    ensemble = exposure.ensemble
    if ensemble is None:
        return
    given = {
        "--peer-client-cert-auth": ensemble.peer_client_cert_auth,
        "--peer-trusted-ca-file": ensemble.peer_trusted_ca_file,
        "--peer-cert-allowed-cn": ensemble.peer_cert_allowed_cns,
        "--peer-cert-allowed-hostname": ensemble.peer_cert_allowed_hostnames,
        "--peer-crl-file": ensemble.peer_crl_file,
    }
    names = ", ".join(name for name, value in given.items() if value)
    if names and not _has_peer_tls(ensemble):
        yield f"{names}: members could connect without TLS; give --peer-cert-file, --peer-key-file and https peer URLs"
    elif names and not _asks_for_certificates(ensemble):
        yield f"{names}: members could connect without a certificate; {_GIVE_FILES}"


def _asks_for_certificates(ensemble: EnsembleSettings) -> bool:
    """Returns True if the peer port requires client certificates. A port with only --peer-auto-tls does not."""
    return bool(ensemble.peer_cert_file) and (ensemble.peer_client_cert_auth or bool(ensemble.peer_trusted_ca_file))


def _has_peer_tls(ensemble: EnsembleSettings) -> bool:
    return all(url.startswith(("https:", "unixs:")) for url in ensemble.listen_peer_urls)


def _quorum_faults(settings: Mapping[str, str], ensemble: EnsembleSettings | None) -> Iterator[tuple[str, str]]:
    """Yields (key, reason) for each zoo.cfg key that protects the quorum port but would not be enforced.

    This server protects that port only through etcd's `--peer-*` flags, so such a key needs the equivalent flags.
    """
    if ensemble is None:
        return
    if not is_off(settings.get("quorum.auth.enableSasl", "")):
        yield (
            "quorum.auth.enableSasl",
            "members authenticate by certificates; remove the key, and give the --peer- flags",
        )
    if is_off(settings.get("sslQuorum", "")):
        return
    quorum = {key.removeprefix(_QUORUM): value for key, value in settings.items() if key.startswith(_QUORUM)}
    if not _has_peer_tls(ensemble):
        yield "sslQuorum", "true needs --peer-cert-file, --peer-key-file and peer URLs with https"
    elif quorum.get("clientAuth", "").lower() not in ("none", "want") and not _asks_for_certificates(ensemble):
        yield "sslQuorum", f"true admits only members with a certificate; {_GIVE_FILES}"
    is_named = bool(ensemble.peer_cert_allowed_cns or ensemble.peer_cert_allowed_hostnames)
    protocols = quorum.get("enabledProtocols") or quorum.get("protocol") or "TLSv1.2"
    for name, value in quorum.items():
        if is_off(value):
            continue
        if name == "crl" and not ensemble.peer_crl_file:
            yield _QUORUM + name, "revocation lists are not fetched; give --peer-crl-file"
        elif name in ("hostnameVerification", "clientHostnameVerification") and not is_named:
            yield _QUORUM + name, "a member's address is not verified; give --peer-cert-allowed-hostname"
        elif name in ("enabledProtocols", "protocol") and "TLSv1.2" not in protocols and protocols != "TLS":
            yield _QUORUM + name, "members always accept TLSv1.2; add it, or remove the key"
        elif name in ("ocsp", "ciphersuites", "context.supplier.class"):
            yield _QUORUM + name, "is not supported between members; remove the key"


def _holds(asked: AskedRestriction, exposure: Exposure) -> bool:
    """Returns True if the server already enforces the access restriction in a container image's environment variable.

    For example, a restriction of the AdminServer's address is enforced if the AdminServer is disabled. This is called
    only if the zoo.cfg lacks the key that is equivalent to the variable.
    """
    name, value = asked.key, asked.value
    key = find_key(name)
    assert key is not None, name
    match name:
        case "admin.enableServer":
            return not is_off(value) or exposure.admin_host is None
        case "admin.serverAddress":
            return exposure.admin_host is None or every_interface(value) in ("", exposure.admin_host)
        case "clientPortAddress":
            return exposure.client_host is None or every_interface(value) in ("", exposure.client_host)
        case "secureClientPortAddress" | "metricsProvider.httpHost" if not every_interface(value):
            return True
        case "4lw.commands.whitelist":
            words = {word.strip() for word in value.split(",")}
            return "*" in words or exposure.words <= words | {"srvr", "isro"}
        case "maxClientCnxns" | "maxCnxns":
            limit = java_int(value) or 0
            return limit <= 0 or 0 < exposure.connection_limits[name] <= limit
        case "DigestAuthenticationProvider.enabled":
            return not is_off(value)
        case "sessionRequireClientSASLAuth" if exposure.is_login_required:
            return True
        case "ssl.clientAuth" if value.lower() == "need":
            return True
    if is_off(value) or value in key.unless:
        return True
    if name.startswith(_QUORUM_KEYS):
        return exposure.ensemble is None
    return name.startswith("ssl.") and not exposure.has_tls
