"""The configuration: flags, environment and zoo.cfg become one valid, frozen `Config`, or an error that names the cure.

Precedence: flag, then environment (`ZKBRIDGE_<FLAG>`), then the file given with --config, then JVM flags, then the
default. With a file, a key that is absent has ZooKeeper's default; without one the defaults are friendlier (FLAGS names
both).
"""

import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from etcdcore.masking import mask_text
from etcdcore.spelling import DID_YOU_MEAN
from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.config.addresses import client_address, etcd_address, every_interface, flag_address
from zkbridge.config.ensemble import ensemble_settings
from zkbridge.config.external_etcd import ExternalEtcd, external_etcd
from zkbridge.config.launch.image_variables import AskedRestriction, asked_restrictions
from zkbridge.config.launch.jvm_flags import with_jvm_flags
from zkbridge.config.quorum import QuorumPeer, quorum_of
from zkbridge.config.restrictions import Exposure, check_restrictions
from zkbridge.config.sasl import SaslSettings, sasl_settings, unasked_sasl_keys
from zkbridge.config.sources import ConfigError, Sources
from zkbridge.config.table.flags import FLAG_BY_KEY, FLAGS, JAAS_KEY, LOG_LEVELS, Flag, unknown_variables
from zkbridge.config.table.zoo_keys import ENSEMBLE_PROVIDER, PROMETHEUS_PROVIDER, SASL_PROVIDER, X509_PROVIDER
from zkbridge.config.tls import TlsSettings, tls_settings, unasked_keys
from zkbridge.config.zoo_cfg import HAS_NO_EFFECT, ZooCfg, is_off
from zkbridge.config.zoo_cfg_files import read_my_id, read_zoo_cfg_file
from zkbridge.jute.frames import FRAME_BYTES_MAX_DEFAULT
from zkbridge.protocol.connection import FOUR_LETTER_WORDS
from zkbridge.sessions.credentials import DIGEST_ALGORITHMS, AuthRules
from zkbridge.sessions.ids import SERVER_ID_MAX
from zkbridge.sessions.table import SESSION_TIMEOUT_MAX_TICKS, SESSION_TIMEOUT_MIN_TICKS
from zkbridge.types import bracketed

__all__ = [
    "ALL_WORDS",
    "FLAGS",
    "AdminSettings",
    "Config",
    "ConfigError",
    "Flag",
    "MetricsSettings",
    "TlsSettings",
    "build_config",
    "load_config",
    "read_settings",
]

DIGEST: Final = "DigestAuthenticationProvider."
ALL_WORDS: Final = frozenset(word.decode() for word in FOUR_LETTER_WORDS)


@dataclass(frozen=True, slots=True)
class AdminSettings:
    """Where and how the AdminServer answers. Defaults are ZooKeeper's; an empty host is every interface."""

    host: str = ""
    port: int = 8080
    command_url: str = "/commands"
    idle_timeout_ms: int = 30_000


@dataclass(frozen=True, slots=True)
class MetricsSettings:
    """Where Prometheus finds /metrics. Defaults are ZooKeeper's; an empty host is every interface."""

    host: str = ""
    port: int = 7000
    export_jvm_info: bool = True
    """Whether the process's own metrics (ZooKeeper: the JVM's) stand beside the server's."""


@dataclass(frozen=True, slots=True)
class Config:
    """Everything the server is told. Valid by construction through `load_config`; times in the unit of the name."""

    data_dir: Path
    client_host: str = "127.0.0.1"
    """Empty for every interface."""
    client_port: int | None = 2181
    """0 is any free port. None: clients come by TLS alone."""
    client_backlog: int = -1
    """-1 is the system's."""
    tls: TlsSettings | None = None
    """None: no port for clients speaks TLS."""
    has_x509: bool = False
    """Whether an ACL may name the subject of a certificate; with TLS it always may."""
    sasl: SaslSettings | None = None
    """None: nobody authenticates by SASL."""
    has_sasl: bool = False
    """Whether an ACL may name a user of SASL; with such users it always may."""
    sasl_super_users: frozenset[str] = frozenset()
    any_sasl_user: str = ""
    """What an ACL lets this user of SASL do, each of them may do; empty for none."""
    etcd_addr: str = ""
    """`host:port` for etcd's clients; empty for none."""
    external_etcd: ExternalEtcd | None = None
    """The cluster that keeps the tree; None: a store in this process."""
    ensemble: EnsembleSettings | None = None
    """The other members, if there are or may be some; the store in this process is theirs as well."""
    log_level: str = "info"
    prefix: str = "/zk/"
    server_id: int = 1
    """The first byte of session ids. 0 in an ensemble whose servers nobody has numbered: then the member's id says."""
    tick_time_ms: int = 2000
    min_session_timeout_ms: int = 4000
    max_session_timeout_ms: int = 40000
    max_client_cnxns: int = 0
    max_cnxns: int = 0
    client_keep_alive: bool = False
    whitelist: frozenset[str] = ALL_WORDS
    global_outstanding_limit: int = 1000
    jute_maxbuffer: int = FRAME_BYTES_MAX_DEFAULT
    sessionless_timeout_ms: int = 10_000
    extended_types: bool = False
    container_check_interval_ms: int = 60_000
    container_max_per_minute: int = 10_000
    container_max_never_used_ms: int = 0
    super_digest: str = field(default="", repr=False)
    digest_enabled: bool = True
    digest_algorithm: str = "SHA1"
    skip_acl: bool = False
    enforced_schemes: frozenset[str] = frozenset()
    """A client needs an identity of one of these; empty: anybody may ask."""
    ensemble_names: frozenset[str] | None = None
    """What clients may call this ensemble in an auth packet; None: they can't, empty: as they like."""
    offers_read_only: bool = False
    """Clients that asked for no more than reading are served while the majority is out of reach."""
    reconfig_enabled: bool = False
    enforce_quota: bool = False
    """Whether a write above a hard quota is refused; without it every quota only writes a line to the log."""
    admin: AdminSettings | None = None
    """None: no AdminServer."""
    metrics: MetricsSettings | None = None
    """None: no metrics port."""
    quorum_peer: QuorumPeer | None = None
    """This server's place in the quorum that a zoo.cfg describes. None: it is standalone, or has etcd's flags."""
    compaction_retention_s: int = 3600
    wal_segment_bytes: int = 64 << 20
    warnings: tuple[str, ...] = ()
    """Lines of the file that are not understood or not supported; for the log."""
    notes: tuple[str, ...] = ()
    """Which keys of the file have no effect, and why, one line for each reason; for the log."""
    initial_text: str = ""
    """The configuration file at the start, with its secrets masked, for the AdminServer; empty without one."""
    max_response_bytes: int = 256 << 20
    """The largest response on `etcd_addr`."""

    def auth_rules(self) -> AuthRules:
        """What authentication has to know."""
        return AuthRules(
            self.super_digest,
            self.digest_algorithm,
            self.digest_enabled,
            self.skip_acl,
            self.enforced_schemes,
            self.ensemble_names,
            "" if self.tls is None else self.tls.super_user,
            self.sasl_super_users,
            self.any_sasl_user,
        )

    @property
    def acl_schemes(self) -> frozenset[str]:
        """Whose ids an ACL may have: schemes that a client can prove itself by on this server."""
        return _provable_schemes(self.digest_enabled, self.has_x509, self.has_sasl)


def load_config(flags: Mapping[str, str | None], environment: Mapping[str, str] = os.environ) -> Config:
    """Flags by `Flag.key` (environment included, switches as true or false), the file that they name, and the
    settings that ZooKeeper's scripts and images take from the environment.

    Raises ConfigError.
    """
    path = flags.get("config")
    zoo_cfg, asked = read_settings(path, environment)
    return build_config(flags, zoo_cfg, path or "JVM flags", read_my_id(flags.get("data_dir"), zoo_cfg), asked)


def read_settings(path: str | None, environment: Mapping[str, str]) -> tuple[ZooCfg, list[AskedRestriction]]:
    """The zoo.cfg with the JVM flags, and the restrictions in the variables of images. Raises ConfigError."""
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
    """`load_config` without the reading. Raises ConfigError with every cause at once."""
    unknown = flags.keys() - FLAG_BY_KEY.keys()
    assert not unknown, f"flags {sorted(unknown)}"
    sources = Sources(flags, zoo_cfg, path)
    data_dir = sources.text("data_dir", "dataDir", "")
    if not data_dir and not sources.text("etcd_endpoints", None, ""):
        sources.errors.append("no data directory; give --data-dir DIR (or dataDir in the file)")
    _check_quorum_auth(sources)
    line, quorum_peer, ensemble = quorum_of(sources, {} if zoo_cfg is None else zoo_cfg.members, my_id)
    if (by_flags := ensemble_settings(sources)) is not None:
        ensemble, quorum_peer = by_flags, quorum_peer and replace(quorum_peer, unresolved_hosts=())
    tls = tls_settings(sources)
    sasl = sasl_settings(sources)
    settings = {} if zoo_cfg is None else zoo_cfg.settings
    has_x509 = tls is not None or X509_PROVIDER in settings.values()
    has_sasl = sasl is not None or SASL_PROVIDER in settings.values()
    host, port = client_address(sources, line, my_id, tls is not None and tls.port is not None)
    if ensemble is not None:
        reachable = (host, port) if tls is None or port is not None else (tls.host, tls.port)
        client_url = f"zookeeper://{bracketed(reachable[0] or '0.0.0.0')}:{reachable[1]}"
        ensemble = replace(ensemble, client_url=client_url)
    elif sources.boolean("force_new_cluster", None, False):
        sources.errors.append("--force-new-cluster is for a member of an ensemble: start it as before with it")
    tick = sources.number("tick_time", "tickTime", 2000, 3000, least=1)
    timeout_min = sources.number("min_session_timeout", "minSessionTimeout", -1, least=-1, is_raised=True)
    timeout_max = sources.number("max_session_timeout", "maxSessionTimeout", -1, least=-2, is_raised=True)
    # As in ZooKeeper, -1 is "by the tick". 0 would expire a session at once.
    timeout_min = SESSION_TIMEOUT_MIN_TICKS * tick if timeout_min <= 0 else timeout_min
    timeout_max = SESSION_TIMEOUT_MAX_TICKS * tick if timeout_max in (-1, 0) else timeout_max
    if timeout_min > timeout_max:
        sources.errors.append(
            f"least session timeout {timeout_min} ms is more than the greatest, {timeout_max} ms; "
            "change --min-session-timeout or --max-session-timeout (minSessionTimeout, maxSessionTimeout)"
        )
    own_id = quorum_peer.line.server_id if quorum_peer is not None else 1 if ensemble is None else 0
    reaping = "znode.container."
    config = Config(
        data_dir=Path(data_dir).expanduser(),
        client_host=host,
        client_port=port,
        tls=tls,
        has_x509=has_x509,
        sasl=sasl,
        has_sasl=has_sasl,
        sasl_super_users=_super_users(settings),
        any_sasl_user=sources.text(None, "letAnySaslUserDoX", ""),
        client_backlog=sources.number(None, "clientPortListenBacklog", -1, least=-1, is_raised=True),
        etcd_addr=etcd_address(sources),
        external_etcd=external_etcd(sources),
        ensemble=ensemble,
        log_level=sources.choice("log_level", None, "info", LOG_LEVELS),
        prefix=_prefix(sources),
        server_id=sources.number("server_id", None, own_id, least=1, most=SERVER_ID_MAX),
        tick_time_ms=tick,
        min_session_timeout_ms=timeout_min,
        max_session_timeout_ms=timeout_max,
        max_client_cnxns=sources.number("max_client_cnxns", "maxClientCnxns", 0, 60, is_raised=True),
        max_cnxns=sources.number("max_cnxns", "maxCnxns", 0, is_raised=True),
        client_keep_alive=sources.boolean(None, "clientTcpKeepAlive", False),
        whitelist=_whitelist(sources),
        global_outstanding_limit=sources.number(
            "outstanding_limit", "globalOutstandingLimit", 1000, least=1, is_raised=True
        ),
        jute_maxbuffer=sources.number("jute_maxbuffer", "jute.maxbuffer", FRAME_BYTES_MAX_DEFAULT, least=1024),
        sessionless_timeout_ms=sources.number(None, "nio.sessionlessCnxnTimeout", 10_000, least=1, is_raised=True),
        extended_types=sources.boolean("extended_types", "extendedTypesEnabled", False),
        container_check_interval_ms=sources.number(
            "container_check_interval", reaping + "checkIntervalMs", 60_000, least=1
        ),
        container_max_per_minute=sources.number(None, reaping + "maxPerMinute", 10_000, least=1),
        container_max_never_used_ms=sources.number(None, reaping + "maxNeverUsedIntervalMs", 0),
        super_digest=_super_digest(sources),
        digest_enabled=sources.boolean(None, DIGEST + "enabled", True),
        digest_algorithm=sources.choice(None, DIGEST + "digestAlg", "SHA1", tuple(DIGEST_ALGORITHMS)),
        skip_acl=sources.boolean("skip_acl", "skipACL", False),
        enforced_schemes=_enforced_schemes(sources, has_x509, has_sasl),
        ensemble_names=_ensemble_names(sources, zoo_cfg),
        offers_read_only=sources.boolean("read_only_mode", "readonlymode.enabled", False),
        reconfig_enabled=sources.boolean(None, "reconfigEnabled", False),
        enforce_quota=sources.boolean("enforce_quota", "enforceQuota", False),
        admin=_admin_settings(sources),
        metrics=_metrics_settings(sources),
        quorum_peer=quorum_peer,
        compaction_retention_s=sources.number("compaction_retention", None, 3600, least=1),
        wal_segment_bytes=sources.number("wal_segment_bytes", None, 64 << 20, least=1 << 20, most=1 << 30),
        max_response_bytes=sources.number("max_response_bytes", None, 256 << 20, least=1 << 20),
    )
    if sources.flag("max_response_bytes") is not None and not config.etcd_addr:
        sources.errors.append("--max-response-bytes: it limits the responses on --etcd-addr; give both or neither")
    if not sources.boolean(None, "datadir.autocreate", True) and data_dir and not config.data_dir.is_dir():
        sources.errors.append(f"{path}: datadir.autocreate: false, and {config.data_dir} is not there; make it first")
    if not sources.boolean(None, "db.autocreate", True) and data_dir and not _has_data(config.data_dir):
        sources.errors.append(
            f"{path}: db.autocreate: false, and {config.data_dir} holds no data; if it is new and none was lost, "
            "put an empty file `initialize` there"
        )
    if sources.boolean(None, "java.net.preferIPv4Stack", False):
        config = _on_ipv4_only(config)
    check_restrictions(sources, settings, asked, _exposure(config))
    return _with_messages(config, sources, zoo_cfg or ZooCfg({}, (), ()))


def _with_messages(config: Config, sources: Sources, zoo_cfg: ZooCfg) -> Config:
    """Adds the warnings and notes, or raises ConfigError. Every message is masked here."""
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
    """Narrows each listener on every interface to IPv4, as the JVM does."""
    host = "0.0.0.0"
    return replace(
        config,
        client_host=config.client_host or host,
        tls=config.tls and replace(config.tls, host=config.tls.host or host),
        admin=config.admin and replace(config.admin, host=config.admin.host or host),
        metrics=config.metrics and replace(config.metrics, host=config.metrics.host or host),
    )


def _notes(zoo_cfg: ZooCfg, tls: TlsSettings | None, sasl: SaslSettings | None) -> tuple[str, ...]:
    """Which keys have no effect: some only since nobody asks for what they are about."""
    unasked = (
        unasked_keys(zoo_cfg.settings) if tls is None else "",
        unasked_sasl_keys(zoo_cfg.settings) if sasl is None else "",
    )
    return (*zoo_cfg.notes, *filter(None, unasked))


def _has_data(data_dir: Path) -> bool:
    """Whether there is a store, or somebody's word that there needs to be none. ZooKeeper starts without either and
    lets no client in; it also removes the file, where we leave the directory to its owner."""
    return (data_dir / "member").exists() or (data_dir / "initialize").exists()


def _admin_settings(sources: Sources) -> AdminSettings | None:
    """The AdminServer, if somebody asks for it; ZooKeeper 3.9 opens it unasked, to everybody who reaches the port."""
    address = flag_address(sources, "admin_addr", 8080)
    # Only the word false turns it off, as in ZooKeeper. Quotes that a shell has left around it do not matter here.
    enabled = sources.text(None, "admin.enableServer", "").strip("'\"")
    asking = ("admin.enableServer", "admin.serverPort", "admin.serverAddress")
    is_asked = any(sources.text(None, key, "") for key in asking)
    if address is None and (not is_asked or enabled == "false"):
        return None
    if address is None and enabled and is_off(enabled):
        sources.warnings.append(
            f"{sources.path}: admin.enableServer: {enabled!r} {HAS_NO_EFFECT}, as for ZooKeeper; only `false` closes it"
        )
    settings = AdminSettings(
        host=every_interface(sources.host("admin.serverAddress")),
        port=sources.number(None, "admin.serverPort", 8080, most=65535),
        command_url=sources.text(None, "admin.commandURL", "/commands"),
        idle_timeout_ms=sources.number(None, "admin.idleTimeout", 30_000),
    )
    return settings if address is None else replace(settings, host=address[0], port=address[1])


def _metrics_settings(sources: Sources) -> MetricsSettings | None:
    """The port of the Prometheus provider, if the file names that class. The default provider opens none."""
    address = flag_address(sources, "metrics_addr", 7000)
    provider, http_port, https_port = (
        sources.text(None, f"metricsProvider.{name}", "") for name in ("className", "httpPort", "httpsPort")
    )
    # A file that asks for HTTPS alone must not get a plain port in its place.
    if address is None and (provider != PROMETHEUS_PROVIDER or (https_port and not http_port)):
        return None
    settings = MetricsSettings(
        host=every_interface(sources.host("metricsProvider.httpHost")),
        port=sources.number(None, "metricsProvider.httpPort", 7000, most=65535),
        export_jvm_info=sources.boolean(None, "metricsProvider.exportJvmInfo", True),
    )
    return settings if address is None else replace(settings, host=address[0], port=address[1])


def _check_quorum_auth(sources: Sources) -> None:
    """What members prove to each other has no effect here; a contradiction ends the start all the same, as there."""
    prefix = "quorum.auth."
    is_enabled, is_server, is_learner = (
        sources.boolean(None, prefix + name, False)
        for name in ("enableSasl", "serverRequireSasl", "learnerRequireSasl")
    )
    if (is_server or is_learner) and not is_enabled:
        key = "serverRequireSasl" if is_server else "learnerRequireSasl"
        sources.errors.append(f"{sources.path}: {prefix}{key}: true needs {prefix}enableSasl=true")
    elif is_server and not is_learner:
        sources.errors.append(f"{sources.path}: {prefix}serverRequireSasl: true needs {prefix}learnerRequireSasl=true")


def _prefix(sources: Sources) -> str:
    prefix = sources.text("prefix", None, "/zk/")
    if not prefix.endswith("/"):
        sources.errors.append(f"--prefix {prefix!r}: expected a slash at its end, as in /zk/")
    return prefix


def _super_users(settings: Mapping[str, str]) -> frozenset[str]:
    """Source: ZooKeeper ZooKeeperServer.isSaslSuperUser."""
    return frozenset(user for key, user in settings.items() if user and key.partition(".")[0] == "superUser")


def _super_digest(sources: Sources) -> str:
    digest = sources.text("super_digest", "DigestAuthenticationProvider.superDigest", "")
    # The value stays out of the message: it is as good as a password to whoever can try guesses.
    if digest and not re.fullmatch(r"[^:]+:[A-Za-z0-9+/]+=*", digest):
        sources.errors.append("--super-digest (superDigest): expected USER:BASE64 of the hash of user:password")
    return digest


def _provable_schemes(has_digest: bool, has_x509: bool, has_sasl: bool) -> frozenset[str]:
    schemes = (("ip", True), ("digest", has_digest), ("x509", has_x509), ("sasl", has_sasl))
    return frozenset(scheme for scheme, is_there in schemes if is_there)


def _enforced_schemes(sources: Sources, has_x509: bool, has_sasl: bool) -> frozenset[str]:
    """Source: ZooKeeper AuthenticationHelper, which ends the start over a scheme that it doesn't have."""
    if sources.boolean(None, "sessionRequireClientSASLAuth", False):
        if not sources.text("jaas_config", JAAS_KEY, ""):
            sources.errors.append(
                f"{sources.path}: sessionRequireClientSASLAuth: nobody says who the users are; give --jaas-config FILE"
            )
        return frozenset({"sasl"})
    if not sources.boolean(None, "enforce.auth.enabled", False):
        return frozenset()
    known = _provable_schemes(sources.boolean(None, DIGEST + "enabled", True), has_x509, has_sasl)
    text = sources.text(None, "enforce.auth.schemes", "")
    schemes = frozenset(scheme.strip() for scheme in text.split(","))
    for scheme in sorted(schemes - known):
        sources.errors.append(
            f"{sources.path}: enforce.auth.schemes: {scheme!r} is not a scheme here; use {' or '.join(sorted(known))}"
        )
    return schemes


def _ensemble_names(sources: Sources, zoo_cfg: ZooCfg | None) -> frozenset[str] | None:
    """The names, if the file asks for the provider of the scheme `ensemble`."""
    if zoo_cfg is None or ENSEMBLE_PROVIDER not in zoo_cfg.settings.values():
        return None
    text = sources.text(None, "ensembleAuthName", "")
    return frozenset(name.strip() for name in text.split(",")) if text else frozenset()


def _whitelist(sources: Sources) -> frozenset[str]:
    """Words that the bridge doesn't know are as good as absent, as in ZooKeeper; `srvr` is always there, since its
    zkServer.sh and other people's health checks ask it. Source: ZooKeeper FourLetterCommands.isEnabled."""
    text = sources.text("four_letter_words", "4lw.commands.whitelist", "*", "srvr")
    words = {word.strip() for word in text.split(",")}
    if sources.boolean("read_only_mode", "readonlymode.enabled", False):
        words.add("isro")
    return ALL_WORDS if "*" in words else ALL_WORDS & (words | {"srvr"})
