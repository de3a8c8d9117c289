"""Defines `Config`, the validated configuration of a server.

`load_config` fills a field declared as `from_setting(X)` with the value of the setting X, and computes the other
fields.
"""

from dataclasses import dataclass
from pathlib import Path

from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.config.access import ALL_WORDS, available_schemes
from zkbridge.config.external_etcd import ExternalEtcd
from zkbridge.config.monitoring import AdminSettings, MetricsSettings
from zkbridge.config.quorum import QuorumPeer
from zkbridge.config.sasl import SaslSettings
from zkbridge.config.table import settings
from zkbridge.config.table.setting import from_setting
from zkbridge.config.tls import TlsSettings
from zkbridge.sessions.credentials import AuthRules
from zkbridge.sessions.table import SESSION_TIMEOUT_MAX_TICKS, SESSION_TIMEOUT_MIN_TICKS


@dataclass(frozen=True, slots=True)
class Config:
    """The complete configuration of one server. `load_config` builds and validates it."""

    data_dir: Path
    client_host: str = settings.CLIENT_HOST_DEFAULT
    """The address on which the client port listens; empty for all interfaces."""
    client_port: int | None = settings.CLIENT_PORT_DEFAULT
    """The plaintext client port. 0 selects a free port, and None means that clients connect only over TLS."""
    client_backlog: int = from_setting(settings.LISTEN_BACKLOG)
    """The listen backlog of the client ports; -1 for the system's limit."""
    tls: TlsSettings | None = None
    """The TLS settings for clients; None if no client port uses TLS."""
    has_x509: bool = False
    """True if ACLs may use the scheme `x509`. Enabling TLS implies it."""
    sasl: SaslSettings | None = None
    """The SASL settings; None if there is no JAAS file."""
    has_sasl: bool = False
    """True if ACLs may use the scheme `sasl`. A JAAS file implies it."""
    sasl_super_users: frozenset[str] = frozenset()
    any_sasl_user: str = from_setting(settings.ANY_SASL_USER)
    etcd_addr: str = from_setting(settings.ETCD_ADDR)
    external_etcd: ExternalEtcd | None = None
    """The external etcd cluster that holds the tree; None if the server uses its embedded etcd store."""
    ensemble: EnsembleSettings | None = None
    """The cluster settings of this server's embedded etcd member; None if the server is not in an ensemble."""
    log_level: str = from_setting(settings.LOG_LEVEL)
    prefix: str = from_setting(settings.PREFIX)
    server_id: int = settings.SERVER_ID.default
    """The server id, which is used as the top byte of the session ids that this server creates.

    It is 0 in an ensemble without server.N lines. The server then derives that byte from its etcd member id.
    """
    tick_time_ms: int = from_setting(settings.TICK_TIME)
    min_session_timeout_ms: int = SESSION_TIMEOUT_MIN_TICKS * settings.TICK_TIME.default
    max_session_timeout_ms: int = SESSION_TIMEOUT_MAX_TICKS * settings.TICK_TIME.default
    max_client_cnxns: int = from_setting(settings.MAX_CLIENT_CNXNS)
    max_cnxns: int = from_setting(settings.MAX_CNXNS)
    client_keep_alive: bool = from_setting(settings.TCP_KEEP_ALIVE)
    whitelist: frozenset[str] = ALL_WORDS
    """The four-letter words that the server answers."""
    global_outstanding_limit: int = from_setting(settings.OUTSTANDING_LIMIT)
    jute_maxbuffer: int = from_setting(settings.JUTE_MAXBUFFER)
    sessionless_timeout_ms: int = from_setting(settings.SESSIONLESS_TIMEOUT)
    extended_types: bool = from_setting(settings.EXTENDED_TYPES)
    container_check_interval_ms: int = from_setting(settings.CONTAINER_CHECK_INTERVAL)
    container_max_per_minute: int = from_setting(settings.CONTAINER_MAX_PER_MINUTE)
    container_max_never_used_ms: int = from_setting(settings.CONTAINER_MAX_NEVER_USED)
    super_digest: str = from_setting(settings.SUPER_DIGEST)
    digest_enabled: bool = from_setting(settings.DIGEST_ENABLED)
    digest_algorithm: str = from_setting(settings.DIGEST_ALGORITHM)
    skip_acl: bool = from_setting(settings.SKIP_ACL)
    enforced_schemes: frozenset[str] = frozenset()
    """The required authentication schemes. A client must use one of them, unless the set is empty."""
    ensemble_names: frozenset[str] | None = None
    """The ensemble names that a client may send with addAuth in the scheme `ensemble`.

    None disables the scheme, and an empty set allows any name.
    """
    offers_read_only: bool = from_setting(settings.READ_ONLY_MODE)
    reconfig_enabled: bool = from_setting(settings.RECONFIG_ENABLED)
    enforce_quota: bool = from_setting(settings.ENFORCE_QUOTA)
    admin: AdminSettings | None = None
    """The AdminServer's settings; None if it is disabled."""
    metrics: MetricsSettings | None = None
    """The metrics port's settings; None if it is disabled."""
    quorum_peer: QuorumPeer | None = None
    """This server's server.N line and quorum settings; None if the zoo.cfg describes no ensemble."""
    compaction_retention_s: int = from_setting(settings.COMPACTION_RETENTION)
    wal_segment_bytes: int = from_setting(settings.WAL_SEGMENT_BYTES)
    warnings: tuple[str, ...] = ()
    """Log messages about settings that are unknown or unsupported."""
    notes: tuple[str, ...] = ()
    """Informational log messages about zoo.cfg keys that have no effect. Keys with the same reason share a message."""
    initial_text: str = ""
    """The text of the zoo.cfg at startup, with secrets masked, for the AdminServer. Empty if there is no file."""
    max_response_bytes: int = from_setting(settings.MAX_RESPONSE_BYTES)

    def auth_rules(self) -> AuthRules:
        """Returns the settings that client authentication needs."""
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
        """The authentication schemes that are enabled on this server, and that an ACL may therefore use."""
        return available_schemes(self.digest_enabled, self.has_x509, self.has_sasl)
