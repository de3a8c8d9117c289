"""Builds a validated `Config` from the flags, the environment and the zoo.cfg, or reports every error in them.

The order of precedence, highest first, is: a flag, the flag's `ZKBRIDGE_` variable, the zoo.cfg, JVM flags, the
default. A server with a zoo.cfg has ZooKeeper's defaults. Without a zoo.cfg, a few defaults are more convenient for
development.
"""

import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from etcdcore.masking import mask_text
from etcdcore.spelling import DID_YOU_MEAN
from zkbridge.config import access
from zkbridge.config.access import ALL_WORDS
from zkbridge.config.addresses import check_etcd_address, client_address
from zkbridge.config.ensemble import ensemble_settings
from zkbridge.config.external_etcd import external_etcd
from zkbridge.config.launch.image_variables import AskedRestriction, asked_restrictions
from zkbridge.config.launch.jvm_flags import with_jvm_flags
from zkbridge.config.model import Config
from zkbridge.config.monitoring import AdminSettings, MetricsSettings, admin_settings, metrics_settings
from zkbridge.config.quorum import check_quorum_auth, quorum_of
from zkbridge.config.restrictions import Exposure, check_restrictions
from zkbridge.config.sasl import SaslSettings, sasl_settings, unused_sasl_keys_note
from zkbridge.config.sources import ConfigError, Sources
from zkbridge.config.table import settings
from zkbridge.config.table.flags import FLAG_BY_KEY, unknown_variables
from zkbridge.config.table.unused_keys import SASL_PROVIDER, X509_PROVIDER
from zkbridge.config.tls import TlsSettings, tls_settings, unused_tls_keys_note
from zkbridge.config.zoo_cfg import ZooCfg
from zkbridge.config.zoo_cfg_files import read_my_id, read_zoo_cfg_file
from zkbridge.sessions.table import SESSION_TIMEOUT_MAX_TICKS, SESSION_TIMEOUT_MIN_TICKS
from zkbridge.types import bracketed

__all__ = [
    "ALL_WORDS",
    "AdminSettings",
    "Config",
    "ConfigError",
    "MetricsSettings",
    "TlsSettings",
    "build_config",
    "load_config",
    "read_settings",
]


def load_config(flags: Mapping[str, str | None], environment: Mapping[str, str] = os.environ) -> Config:
    """Reads the zoo.cfg, the JVM flags and `myid`, and builds the configuration. Raises ConfigError.

    `flags` maps a flag's identifier, such as `data_dir`, to its unparsed value. A boolean flag has "true" or "false".
    """
    path = flags.get("config")
    zoo_cfg, asked = read_settings(path, environment)
    return build_config(flags, zoo_cfg, path or "JVM flags", read_my_id(flags.get("data_dir"), zoo_cfg), asked)


def read_settings(path: str | None, environment: Mapping[str, str]) -> tuple[ZooCfg, list[AskedRestriction]]:
    """Reads the zoo.cfg at `path` and the environment. Raises ConfigError if a file cannot be read.

    Returns the zoo.cfg merged with the JVM flags, and the access restrictions that the environment variables of
    ZooKeeper container images request.
    """
    zoo_cfg = with_jvm_flags(None if path is None else read_zoo_cfg_file(path), path, environment)
    try:
        asked = asked_restrictions(environment)
    except OSError as error:
        raise ConfigError(f"{error.filename}: can't be read ({error.strerror}); a _FILE variable names it") from error
    return replace(zoo_cfg, launch_warnings=(*zoo_cfg.launch_warnings, *unknown_variables(environment))), asked


def build_config(
    flags: Mapping[str, str | None],
    zoo_cfg: ZooCfg | None,
    path: str = "zoo.cfg",
    my_id: int | None = None,
    asked: Sequence[AskedRestriction] = (),
) -> Config:
    """Builds the configuration from inputs that are already parsed. Raises one ConfigError that lists all problems."""
    unknown = flags.keys() - FLAG_BY_KEY.keys()
    assert not unknown, f"flags {sorted(unknown)}"
    sources = Sources(flags, zoo_cfg, path)
    data_dir = sources.text(settings.DATA_DIR)
    if not data_dir and not sources.text(settings.ETCD_ENDPOINTS):
        sources.errors.append("no data directory; give --data-dir DIR (or dataDir in the file)")
    check_quorum_auth(sources)
    line, quorum_peer, ensemble = quorum_of(sources, {} if zoo_cfg is None else zoo_cfg.members, my_id)
    if (by_flags := ensemble_settings(sources)) is not None:
        ensemble, quorum_peer = by_flags, quorum_peer and replace(quorum_peer, unresolved_hosts=())
    tls = tls_settings(sources)
    sasl = sasl_settings(sources)
    has_x509 = tls is not None or X509_PROVIDER in sources.key_values.values()
    has_sasl = sasl is not None or SASL_PROVIDER in sources.key_values.values()
    host, port = client_address(sources, line, my_id, tls is not None and tls.port is not None)
    if ensemble is not None:
        reachable = (host, port) if tls is None or port is not None else (tls.host, tls.port)
        client_url = f"zookeeper://{bracketed(reachable[0] or '0.0.0.0')}:{reachable[1]}"
        ensemble = replace(ensemble, client_url=client_url)
    elif sources.boolean(settings.FORCE_NEW_CLUSTER):
        sources.errors.append("--force-new-cluster is for a member of an ensemble; add it to that member's usual flags")
    if ensemble is None or sources.flag(settings.SERVER_ID) is not None:
        server_id = sources.number(settings.SERVER_ID)
    else:
        server_id = 0 if quorum_peer is None else quorum_peer.line.server_id
    config = Config(
        data_dir=Path(data_dir).expanduser(),
        client_host=host,
        client_port=port,
        tls=tls,
        has_x509=has_x509,
        sasl=sasl,
        has_sasl=has_sasl,
        sasl_super_users=access.sasl_super_users(sources),
        external_etcd=external_etcd(sources),
        ensemble=ensemble,
        server_id=server_id,
        whitelist=access.allowed_words(sources),
        enforced_schemes=access.enforced_schemes(sources, has_x509, has_sasl),
        ensemble_names=access.ensemble_names(sources),
        admin=admin_settings(sources),
        metrics=metrics_settings(sources),
        quorum_peer=quorum_peer,
        **sources.field_values(Config),
    )
    config = _with_session_timeouts(config, sources)
    if sources.boolean(settings.PREFER_IPV4):
        config = _on_ipv4_only(config)
    check_etcd_address(sources)
    access.check_super_digest(sources)
    _check_store(config, sources)
    check_restrictions(sources, asked, _exposure(config))
    return _with_messages(config, sources, zoo_cfg or ZooCfg({}, (), ()))


def _with_session_timeouts(config: Config, sources: Sources) -> Config:
    """Returns `config` with the minimum and maximum session timeout set. Their defaults are multiples of tickTime."""
    timeout_min = sources.number(settings.MIN_SESSION_TIMEOUT)
    timeout_max = sources.number(settings.MAX_SESSION_TIMEOUT)
    # As in ZooKeeper, -1 selects the default. So does 0, which would expire a session at once.
    timeout_min = SESSION_TIMEOUT_MIN_TICKS * config.tick_time_ms if timeout_min <= 0 else timeout_min
    timeout_max = SESSION_TIMEOUT_MAX_TICKS * config.tick_time_ms if timeout_max in (-1, 0) else timeout_max
    if timeout_min > timeout_max:
        sources.errors.append(
            f"the minimum session timeout of {timeout_min} ms exceeds the maximum, {timeout_max} ms; "
            "change --min-session-timeout or --max-session-timeout (minSessionTimeout, maxSessionTimeout)"
        )
    return replace(config, min_session_timeout_ms=timeout_min, max_session_timeout_ms=timeout_max)


def _check_store(config: Config, sources: Sources) -> None:
    """Adds an error for each invalid setting of the store or its data directory."""
    if not config.prefix.endswith("/"):
        sources.errors.append(f"--prefix {config.prefix!r}: expected a trailing slash, as in {settings.PREFIX.default}")
    if sources.flag(settings.MAX_RESPONSE_BYTES) is not None and not config.etcd_addr:
        sources.errors.append("--max-response-bytes: it limits the responses on --etcd-addr; give both or neither")
    if not sources.text(settings.DATA_DIR):
        return
    path = sources.path
    if not sources.boolean(settings.DATADIR_AUTOCREATE) and not config.data_dir.is_dir():
        sources.errors.append(f"{path}: datadir.autocreate: false, and {config.data_dir} does not exist; create it")
    # ZooKeeper would start in this case, but it would not serve clients.
    if not sources.boolean(settings.DB_AUTOCREATE) and not _has_data(config.data_dir):
        sources.errors.append(
            f"{path}: db.autocreate: false, and {config.data_dir} holds no data; if this is a new server, "
            "create an empty file `initialize` there"
        )


def _has_data(data_dir: Path) -> bool:
    """Returns True if the directory holds etcd data, or a file `initialize`, which permits a start without data.

    Unlike ZooKeeper, this server never deletes `initialize`.
    """
    return (data_dir / "member").exists() or (data_dir / "initialize").exists()


def _with_messages(config: Config, sources: Sources, zoo_cfg: ZooCfg) -> Config:
    """Returns `config` with the warnings and informational messages to log at startup.

    Raises ConfigError instead if any error was collected. Secrets are masked in the errors and warnings.
    """
    path = sources.path
    warnings = (*(zoo_cfg.locate(text, path) for text in sources.warnings), *map(mask_text, zoo_cfg.launch_warnings))
    errors = (*map(mask_text, zoo_cfg.launch_refusals), *(zoo_cfg.locate(text, path) for text in sources.errors))
    if errors:
        # A mistyped name is often the cause of a missing setting.
        raise ConfigError("\n".join((*errors, *(text for text in warnings if DID_YOU_MEAN in text))))
    notes = (*(f"{path}: {note}" for note in _notes(zoo_cfg, config.tls, config.sasl)), *zoo_cfg.launch_notes)
    return replace(config, warnings=warnings, notes=notes, initial_text=zoo_cfg.shown_text or "")


def _exposure(config: Config) -> Exposure:
    return Exposure(
        client_host=None if config.client_port is None else config.client_host,
        has_tls=config.tls is not None,
        admin_host=None if config.admin is None else config.admin.host,
        ensemble=config.ensemble,
        words=config.whitelist,
        is_login_required=config.enforced_schemes == {"sasl"},
        connection_limits={"maxClientCnxns": config.max_client_cnxns, "maxCnxns": config.max_cnxns},
    )


def _on_ipv4_only(config: Config) -> Config:
    """Restricts the ports that listen on all interfaces to IPv4, as java.net.preferIPv4Stack does in a JVM."""
    host = "0.0.0.0"
    return replace(
        config,
        client_host=config.client_host or host,
        tls=config.tls and replace(config.tls, host=config.tls.host or host),
        admin=config.admin and replace(config.admin, host=config.admin.host or host),
        metrics=config.metrics and replace(config.metrics, host=config.metrics.host or host),
    )


def _notes(zoo_cfg: ZooCfg, tls: TlsSettings | None, sasl: SaslSettings | None) -> tuple[str, ...]:
    """Returns the log messages about zoo.cfg keys that have no effect, such as TLS keys on a server without TLS."""
    unused = (
        unused_tls_keys_note(zoo_cfg.settings) if tls is None else "",
        unused_sasl_keys_note(zoo_cfg.settings) if sasl is None else "",
    )
    return (*zoo_cfg.notes, *filter(None, unused))
