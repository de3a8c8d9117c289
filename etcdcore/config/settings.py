"""The settings of an etcd server and of its Raft member. Settings are immutable and validated on construction."""

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address
from math import inf
from pathlib import Path
from typing import Final

from etcdcore.config.cipher_suites import CIPHER_SUITES
from etcdcore.config.durations import parse_duration
from etcdcore.config.errors import ConfigError
from etcdcore.config.initial_cluster import InitialMember, JoinedCluster, parse_initial_cluster
from etcdcore.config.urls import Url, parse_url
from etcdcore.deprecation import warn_deprecated

ETCD_VERSION: Final = "3.6.16"
"""The etcd version that is reported to clients. Some clients enable features depending on this version."""
CLUSTER_VERSION: Final = "3.6.0"
"""The cluster version that a cluster of etcd servers at ETCD_VERSION reports."""
LOG_LEVELS: Final = ("debug", "info", "warn", "error", "panic", "fatal")
FEATURE_GATES: Final = (
    "CompactHashCheck",
    "InitialCorruptCheck",
    "LeaseCheckpoint",
    "LeaseCheckpointPersist",
    "SetMemberLocalAddr",
    "StopGRPCServiceOnDefrag",
    "TxnModeWriteWithSharedBuffer",
)
QUOTA_DEFAULT_BYTES: Final = 2 << 30
QUOTA_BYTES_MAX: Final = 1 << 46
REQUEST_BYTES_MAX: Final = 1 << 31
KEPT_ENTRIES_MAX: Final = 1 << 24
TLS_VERSIONS: Final = ("TLS1.2", "TLS1.3")
DISK_TIMEOUT_S: Final = 5.0
"""The part of a request's timeout that allows for a slow disk. The whole timeout is this plus two election timeouts."""
ELECTION_TIMEOUT_MAX_MS: Final = 50_000
WATCH_PROGRESS_INTERVAL_S: Final = 600.0
WATCH_PROGRESS_INTERVAL_MIN_S: Final = 0.1
CLIENT_URLS_DEFAULT: Final = ("http://localhost:2379",)
PEER_URLS_DEFAULT: Final = ("http://localhost:2380",)


@dataclass(frozen=True, slots=True)
class MemberConfig:
    """The settings of one Raft member and its storage. Raises ConfigError if a setting is out of range."""

    data_dir: Path
    name: str = "default"
    tick_ms: int = 100
    election_ticks: int = 10
    """The minimum election timeout, in ticks. The actual timeout is random, between this value and twice this value."""
    commit_interval_ms: int = 100
    """The longest time that writes stay uncommitted in the storage engine. An engine commit does not sync to disk."""
    commit_operations: int = 10_000
    """The number of uncommitted commands at which the storage engine commits, even before `commit_interval_ms` ends."""
    checkpoint_interval_s: float = 5.0
    """The time between checkpoints while there are writes. A checkpoint syncs the store and truncates the WAL."""
    checkpoint_bytes: int = 64 << 20
    """The WAL growth in bytes that triggers a checkpoint, which syncs the store and truncates the WAL.

    This bounds disk usage and the replay time at startup.
    """
    entry_bytes_max: int = 1 << 20
    """The size up to which commands are batched into one log entry. A larger command gets an entry of its own."""
    entry_commands_max: int = 1024
    """The most commands in one log entry.

    Applying an entry blocks the event loop. An entry with 4096 deletes blocked the loop for 115 ms.
    """
    pending_commands_max: int = 262_144
    """The most commands that are submitted and have no result yet. Further commands are refused.

    A caller that submits commands should enforce a lower limit of its own.
    """
    kept_entries: int = 1024
    """The number of log entries that stay in memory after a snapshot, so that slow followers can catch up from the log.

    A member without followers keeps none.
    """
    compaction_retention_s: int = 3600
    """The seconds of history that automatic compaction keeps; 0 disables compaction by age."""
    compaction_revisions_max: int = 1_000_000
    """The most revisions of history that automatic compaction keeps; 0 disables this limit."""
    checkpoint_entries: int = 1 << 30
    """The number of new log entries that triggers a checkpoint, which syncs the store and truncates the WAL."""
    compaction_step: int = 800
    """The number of records that one compaction step reads. With the default, a step takes 1 to 2 ms."""
    hash_compactions: bool = False
    """If true, each compaction first computes the HashKV value at its revision. That computation reads all records."""
    compaction_pause_s: float = 0.002
    """The pause between two compaction steps. With the defaults, a pause lasts at least as long as a step."""
    slow_apply_s: float = 0.1
    """A log entry that takes longer than this to apply is logged and counted as slow."""
    segment_bytes: int = 64 << 20
    """The size of a WAL segment file.

    At startup, this size and `checkpoint_bytes` are each capped at 1/16 of the free disk space.
    """
    in_memory: bool = False
    """For tests: keeps the store in memory, so only the entries still in the WAL survive a restart."""
    peer_urls: tuple[str, ...] = PEER_URLS_DEFAULT
    """The URLs at which other members reach this member.

    In a new cluster, the member id and the cluster id are derived from these URLs and the cluster token.
    """
    client_urls: tuple[str, ...] = ()
    """The client URLs that this member publishes in the member list."""
    cluster_token: str = "etcd-cluster"
    founders: tuple[InitialMember, ...] = ()
    """A new cluster's initial members, including this one; empty for a cluster of one. Used only at the first start."""
    joined: JoinedCluster | None = None
    """The running cluster to which this member was added. Used only at the first start."""
    force_new_cluster: bool = False
    """Removes all other members at startup, and continues as a cluster of one with this member's data."""
    quota_bytes: int = 0
    """The store size above which a NOSPACE alarm is raised and writes that add data fail; 0 disables the quota."""
    learners_max: int = 1
    strict_reconfig_check: bool = True
    """If true, a membership change is refused when it would leave too few started members for a quorum."""
    auth_token: str = "simple"
    """The token type: `simple`, or `jwt,pub-key=…,priv-key=…,sign-method=…,ttl=…`."""
    auth_token_ttl_s: int = 300
    bcrypt_cost: int = 10
    compact_when_cramped: bool = False
    """If true, history is compacted before its retention ends when the store is about to fill the disk."""
    log_maintenance: bool = False
    """If true, each finished compaction and each Raft snapshot is logged, with the same message as in etcd."""

    def __post_init__(self) -> None:
        self._check("name", len(self.name), 1, 1024)
        self._check("tick_ms", self.tick_ms, 1, 10_000)
        self._check("election_ticks", self.election_ticks, 3, ELECTION_TIMEOUT_MAX_MS)
        self._check("commit_interval_ms", self.commit_interval_ms, 1, inf)
        self._check("commit_operations", self.commit_operations, 1, inf)
        self._check("checkpoint_interval_s", self.checkpoint_interval_s, 0.01, 3600)
        self._check("checkpoint_bytes", self.checkpoint_bytes, 4096, 1 << 34)
        self._check("entry_bytes_max", self.entry_bytes_max, 1, 64 << 20)
        self._check("entry_commands_max", self.entry_commands_max, 1, 65_536)
        self._check("pending_commands_max", self.pending_commands_max, 1, 1 << 30)
        self._check("kept_entries", self.kept_entries, 0, KEPT_ENTRIES_MAX)
        self._check("compaction_retention_s", self.compaction_retention_s, 0, inf)
        self._check("compaction_revisions_max", self.compaction_revisions_max, 0, inf)
        self._check("checkpoint_entries", self.checkpoint_entries, 1, inf)
        self._check("compaction_step", self.compaction_step, 1, inf)
        self._check("compaction_pause_s", self.compaction_pause_s, 0, inf)
        self._check("slow_apply_s", self.slow_apply_s, 0, inf)
        self._check("segment_bytes", self.segment_bytes, 4096, 1 << 34)
        self._check("quota_bytes", self.quota_bytes, 0, QUOTA_BYTES_MAX)
        self._check("learners_max", self.learners_max, 0, inf)
        self._check("auth_token_ttl_s", self.auth_token_ttl_s, 1, inf)
        self._check("bcrypt_cost", self.bcrypt_cost, 4, 31)
        if not self.peer_urls:
            raise ConfigError("peer_urls must name at least one URL")

    @property
    def request_timeout_s(self) -> float:
        """The time after which a request fails with an unknown outcome: `DISK_TIMEOUT_S` plus two election timeouts."""
        return DISK_TIMEOUT_S + 2 * self.tick_ms * self.election_ticks / 1000

    def _check(self, setting: str, value: float, lowest: float, highest: float) -> None:
        if not lowest <= value <= highest:
            raise ConfigError(f"{setting} must be {_bounds(lowest, highest)}, got {value}")


@dataclass(frozen=True, slots=True)
class TlsConfig:
    """The TLS settings of one port. Changed certificate files are reloaded, so rotation needs no restart."""

    cert_file: str = ""
    key_file: str = ""
    trusted_ca_file: str = ""
    client_cert_auth: bool = False
    crl_file: str = ""
    allowed_cns: tuple[str, ...] = ()
    allowed_hostnames: tuple[str, ...] = ()
    auto_tls: bool = False
    """Generates a self-signed certificate if no certificate file is given."""
    validity_years: int = 1
    cipher_suites: tuple[str, ...] = ()
    min_version: str = "TLS1.2"
    max_version: str = ""
    client_cert_file: str = ""
    """The certificate for outgoing connections to other members. If empty, `cert_file` is used."""
    client_key_file: str = ""

    def __post_init__(self) -> None:
        for flag, version in (("tls-min-version", self.min_version), ("tls-max-version", self.max_version)):
            if version and version not in TLS_VERSIONS:
                raise ConfigError(f"--{flag}: expected TLS1.2 or TLS1.3, got {version!r}")
        if self.max_version and self.min_version > self.max_version:
            raise ConfigError(f"--tls-min-version {self.min_version} is above --tls-max-version {self.max_version}")
        if self.cipher_suites and self.min_version == "TLS1.3":
            raise ConfigError("--cipher-suites applies to TLS1.2 only, and --tls-min-version is TLS1.3; leave it out")
        for suite in self.cipher_suites:
            if suite not in CIPHER_SUITES:
                raise ConfigError(
                    f"--cipher-suites: unexpected TLS cipher suite {suite!r}; known are {', '.join(CIPHER_SUITES)}"
                )
        if bool(self.cert_file) != bool(self.key_file):
            raise ConfigError(f"certificate ({self.cert_file!r}) and key ({self.key_file!r}) must both be given")
        if bool(self.client_cert_file) != bool(self.client_key_file):
            raise ConfigError(
                f"client certificate ({self.client_cert_file!r}) and key ({self.client_key_file!r}) must both be given"
            )
        if self.allowed_cns and self.allowed_hostnames:
            raise ConfigError("allowed common names and allowed host names exclude each other; give one of them")

    @property
    def is_set(self) -> bool:
        return self.auto_tls or bool(self.cert_file or self.key_file)


@dataclass(frozen=True, slots=True, kw_only=True)
class DiscoveryConfig:
    """The settings of etcd's v3 discovery, which bootstraps a cluster through another etcd.

    Discovery is disabled if `endpoints` is empty.
    """

    token: str = ""
    endpoints: tuple[str, ...] = ()
    dial_timeout_s: float = 2.0
    request_timeout_s: float = 5.0
    keepalive_time_s: float = 2.0
    keepalive_timeout_s: float = 6.0
    insecure_transport: bool = True
    insecure_skip_tls_verify: bool = False
    cert: str = ""
    key: str = ""
    cacert: str = ""
    user: str = ""
    password: str = field(default="", repr=False)

    def __post_init__(self) -> None:
        if bool(self.token) != bool(self.endpoints):
            raise ConfigError("--discovery-token and --discovery-endpoints go together; give both or neither")
        if not all(endpoint.strip() for endpoint in self.endpoints):
            raise ConfigError("--discovery-endpoints has an empty item")


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerConfig:
    """The settings of one etcd server, named after etcd's flags with a unit suffix. Raises ConfigError.

    The defaults are etcd's, except that no peer port is opened. An empty `data_dir` means `<name>.etcd`.
    """

    name: str = "default"
    data_dir: str = ""
    listen_client_urls: tuple[str, ...] = CLIENT_URLS_DEFAULT
    """The URLs on which the server listens for clients. If empty, only in-process clients can reach the server."""
    listen_client_http_urls: tuple[str, ...] = ()
    listen_peer_urls: tuple[str, ...] = ()
    """The URLs of the peer port. If empty, no peer port is opened.

    On the command line, `--listen-peer-urls` has etcd's default, which is not empty.
    """
    listen_metrics_urls: tuple[str, ...] = ()
    advertise_client_urls: tuple[str, ...] = ()
    """The client URLs that this member publishes in the member list. If empty, the listen URLs are published."""
    initial_advertise_peer_urls: tuple[str, ...] = PEER_URLS_DEFAULT
    initial_cluster: str = ""
    """The initial members as `name=url,...`. If empty, this member forms a cluster of one."""
    initial_cluster_state: str = "new"
    initial_cluster_token: str = "etcd-cluster"
    discovery: DiscoveryConfig = field(default_factory=DiscoveryConfig)
    strict_reconfig_check: bool = True
    max_learners: int = 1
    heartbeat_interval_ms: int = 100
    election_timeout_ms: int = 1000
    snapshot_count: int = 10_000
    snapshot_catchup_entries: int = 5_000
    quota_backend_bytes: int = 0
    """The size limit of the store: 0 means 2 GiB, and a negative value disables the quota."""
    backend_batch_interval_s: float = 0.1
    backend_batch_limit: int = 10_000
    max_txn_ops: int = 128
    max_request_bytes: int = 1_572_864
    max_response_bytes: int = 256 << 20
    max_concurrent_streams: int = (1 << 32) - 1
    grpc_keepalive_min_time_s: float = 5.0
    grpc_keepalive_interval_s: float = 7200.0
    grpc_keepalive_timeout_s: float = 20.0
    grpc_server: str = "own"
    """The gRPC implementation: `own` for etcdcore's HTTP/2 server, or `grpcio`."""
    socket_reuse_port: bool = False
    enable_grpc_gateway: bool = True
    auto_compaction_mode: str = "periodic"
    auto_compaction_retention: str = "0"
    compaction_batch_limit: int = 1000
    compaction_sleep_interval_s: float = 0.01
    watch_progress_notify_interval_s: float = WATCH_PROGRESS_INTERVAL_S
    """The configured time between watch progress notifications. `progress_interval_s` is the effective value."""
    warning_apply_duration_s: float = 0.1
    warning_unary_request_duration_s: float = 0.3
    auth_token: str = "simple"
    auth_token_ttl: int = 300
    bcrypt_cost: int = 10
    client_tls: TlsConfig = field(default_factory=TlsConfig)
    peer_tls: TlsConfig = field(default_factory=TlsConfig)
    cors: tuple[str, ...] = ("*",)
    host_whitelist: tuple[str, ...] = ("*",)
    metrics: str = "basic"
    log_level: str = "info"
    log_format: str = "json"
    log_outputs: tuple[str, ...] = ("default",)
    enable_log_rotation: bool = False
    log_rotation_config_json: str = ""
    corrupt_check_time_s: float = 0.0
    """The interval at which the leader compares all members' hashes; 0 disables the check."""
    compact_hash_check_time_s: float = 60.0
    """The interval at which the leader compares the members' hashes at the last compaction.

    The check runs only if the feature gate CompactHashCheck is enabled.
    """
    force_new_cluster: bool = False
    unsafe_no_fsync: bool = False
    feature_gates: tuple[str, ...] = ()
    """The names of the enabled feature gates."""

    def __post_init__(self) -> None:
        for setting in ("listen_client_urls", "listen_client_http_urls", "listen_peer_urls", "listen_metrics_urls"):
            for text in getattr(self, setting):
                _check_bind(setting, parse_url(text))
        for setting in ("advertise_client_urls", "initial_advertise_peer_urls"):
            for text in getattr(self, setting):
                if not parse_url(text).is_unix and not parse_url(text).host:
                    raise ConfigError(f"--{_flag(setting)} {text!r} must name a host that others can reach")
        heartbeat, election = self.heartbeat_interval_ms, self.election_timeout_ms
        if heartbeat <= 0:
            raise ConfigError(f"--heartbeat-interval must be positive, got {heartbeat}ms")
        if election <= 0:
            raise ConfigError(f"--election-timeout must be positive, got {election}ms")
        if 5 * heartbeat > election:
            raise ConfigError(
                f"--election-timeout {election}ms must span 5 or more heartbeats; --heartbeat-interval is {heartbeat}ms"
            )
        if election > ELECTION_TIMEOUT_MAX_MS:
            raise ConfigError(f"--election-timeout {election}ms is above the limit of {ELECTION_TIMEOUT_MAX_MS}ms")
        _check_choice("auto-compaction-mode", self.auto_compaction_mode, ("periodic", "revision"))
        _check_choice("metrics", self.metrics, ("basic", "extensive"))
        _check_choice("log-level", self.log_level, LOG_LEVELS)
        _check_choice("log-format", self.log_format, ("json", "console"))
        _check_choice("grpc-server", self.grpc_server, ("own", "grpcio"))
        _check_choice("initial-cluster-state", self.initial_cluster_state, ("new", "existing"))
        for gate in self.feature_gates:
            _check_choice("feature-gates", gate, FEATURE_GATES)
        self.compaction()
        for bound, value, lowest, highest in (
            ("bcrypt-cost", self.bcrypt_cost, 4, 31),
            ("auth-token-ttl", self.auth_token_ttl, 1, inf),
            ("max-txn-ops", self.max_txn_ops, 0, inf),
            ("max-request-bytes", self.max_request_bytes, 0, REQUEST_BYTES_MAX),
            ("max-response-bytes", self.max_response_bytes, 1 << 20, (1 << 31) - 1),
            ("max-concurrent-streams", self.max_concurrent_streams, 1, (1 << 32) - 1),
            ("compaction-batch-limit", self.compaction_batch_limit, 1, inf),
        ):
            if not lowest <= value <= highest:
                raise ConfigError(f"--{bound} must be {_bounds(lowest, highest)}, got {value}")
        self.member()

    @property
    def data_path(self) -> Path:
        return Path(self.data_dir or f"{self.name}.etcd")

    @property
    def cluster_token(self) -> str:
        return self.discovery.token or self.initial_cluster_token

    @property
    def progress_interval_s(self) -> float:
        """The effective time between watch progress notifications, at least 0.1 s.

        As in etcd, a setting of 0 or less selects the default.
        """
        wanted = self.watch_progress_notify_interval_s
        return max(wanted, WATCH_PROGRESS_INTERVAL_MIN_S) if wanted > 0 else WATCH_PROGRESS_INTERVAL_S

    @property
    def quota_bytes(self) -> int:
        """The effective size limit of the store, or 0 if there is none."""
        if self.quota_backend_bytes == 0:
            return QUOTA_DEFAULT_BYTES
        return max(self.quota_backend_bytes, 0)

    def compaction(self) -> tuple[int, int]:
        """Returns how much history automatic compaction keeps: (milliseconds, revisions). A 0 means no limit."""
        text = self.auto_compaction_retention.strip() or "0"
        is_revision = self.auto_compaction_mode == "revision"
        if re.fullmatch(r"\+?[0-9]{1,19}", text):
            return (0, int(text)) if is_revision else (int(text) * 3_600_000, 0)
        try:
            seconds = max(parse_duration(text), 0)
        except ConfigError as error:
            unit = "revisions in mode revision" if is_revision else "hours, or a duration"
            raise ConfigError(f"--auto-compaction-retention must be a number of {unit}: {error}") from error
        # In mode revision etcd takes the nanoseconds of a duration as the number of revisions.
        return (0, round(seconds * 1e9)) if is_revision else (int(seconds * 1000), 0)

    def check_new_cluster(self) -> None:
        """Deprecated. Raises ConfigError if `initial_cluster` contradicts this member's name or peer URLs."""
        warn_deprecated("ServerConfig.check_new_cluster is deprecated; a server makes this check at its first start")
        check_initial_members(self, parse_initial_cluster(self.initial_cluster))

    def member(self) -> MemberConfig:
        """Derives the settings of the server's Raft member from this configuration."""
        retention_ms, revisions = self.compaction()
        return MemberConfig(
            self.data_path,
            name=self.name,
            tick_ms=self.heartbeat_interval_ms,
            election_ticks=self.election_timeout_ms // self.heartbeat_interval_ms,
            commit_interval_ms=max(int(self.backend_batch_interval_s * 1000), 1),
            commit_operations=self.backend_batch_limit,
            compaction_retention_s=-(-retention_ms // 1000),
            compaction_revisions_max=revisions,
            checkpoint_entries=self.snapshot_count,
            kept_entries=min(self.snapshot_catchup_entries, KEPT_ENTRIES_MAX),
            compaction_step=self.compaction_batch_limit,
            hash_compactions=True,
            log_maintenance=True,
            compaction_pause_s=self.compaction_sleep_interval_s,
            slow_apply_s=self.warning_apply_duration_s,
            learners_max=self.max_learners,
            strict_reconfig_check=self.strict_reconfig_check,
            peer_urls=self.initial_advertise_peer_urls,
            client_urls=self.advertise_client_urls,
            cluster_token=self.cluster_token,
            force_new_cluster=self.force_new_cluster,
            quota_bytes=self.quota_bytes,
            auth_token=self.auth_token,
            auth_token_ttl_s=self.auth_token_ttl,
            bcrypt_cost=self.bcrypt_cost,
        )


def check_initial_members(config: ServerConfig, initial_members: Sequence[InitialMember]) -> InitialMember:
    """Validates the initial cluster against this member's name and peer URLs, and returns this member's entry.

    Raises ConfigError.
    """
    advertised = config.initial_advertise_peer_urls
    if not initial_members:
        return InitialMember(config.name, advertised)
    own = next((member for member in initial_members if member.name == config.name), None)
    if own is None:
        raise ConfigError(
            f"couldn't find local name {config.name!r} in --initial-cluster {config.initial_cluster!r}; "
            f"it must have {config.name}={','.join(advertised)}"
        )
    counts = Counter(url for member in initial_members for url in member.peer_urls)
    if repeated := [url for url, count in counts.items() if count > 1]:
        raise ConfigError(f"--initial-cluster has duplicate url {','.join(repeated)}; each member has its own")
    if config.initial_cluster_state == "new" and sorted(own.peer_urls) != sorted(advertised):
        raise ConfigError(
            f"--initial-cluster has {','.join(own.peer_urls)} for {config.name}, but --initial-advertise-peer-urls "
            f"is {','.join(advertised)}; both must be the same"
        )
    return own


def _bounds(lowest: float, highest: float) -> str:
    return f"at least {lowest}" if highest == inf else f"{lowest}..{highest}"


def _flag(setting: str) -> str:
    return setting.replace("_", "-")


def _check_choice(flag: str, value: str, choices: tuple[str, ...]) -> None:
    if value not in choices:
        raise ConfigError(f"--{flag} must be one of {', '.join(choices)}, got {value!r}")


def _check_bind(setting: str, url: Url) -> None:
    """Raises ConfigError unless the listen URL's host is an IP address or localhost, as etcd requires."""
    if url.is_unix or url.host in ("", "localhost"):
        return
    try:
        ip_address(url.host)
    except ValueError as error:
        raise ConfigError(
            f"--{_flag(setting)}: expected an IP address or localhost to listen on, got {url.host!r} in {str(url)!r}"
        ) from error
