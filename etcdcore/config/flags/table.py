"""The table of every etcd 3.6 flag, with its type, default, help text and effect in etcdcore.

A flag has one of three effects:
- `WORKS`: the flag sets the `ServerConfig` field given in `Flag.field`.
- `NO_EFFECT`: the behaviour is always on, or the flag tunes a part of etcd that etcdcore lacks. Setting the flag logs
  `Flag.reason`.
- `REFUSED`: any value but the default is an error. `Flag.reason` explains why, and what to do instead.
"""

from dataclasses import dataclass, replace
from typing import Final

from etcdcore.config.flags.values import DURATION, GATES, LIST, ORIGINS, SIGNED, SWITCH, TEXT, UNSIGNED, URLS
from etcdcore.masking import Masker

WORKS: Final = "works"
NO_EFFECT: Final = "no effect"
REFUSED: Final = "refused"


@dataclass(frozen=True, slots=True)
class Flag:
    """One flag. `name` has no leading dashes, and `default` is written as on a command line."""

    name: str
    kind: str
    default: str
    meaning: str
    effect: str = WORKS
    field: str = ""
    """The ServerConfig field that the flag sets. A nested field is written with a dot, as in `client_tls.cert_file`."""
    reason: str = ""
    choices: tuple[str, ...] = ()
    """The allowed values. Any other value is a usage error. Empty if the values are not restricted to a list."""
    renamed: str = ""
    """The name of this flag's replacement, if this flag is deprecated.

    A replacement that is a feature gate is written as `feature-gates:<name>`.
    """
    is_secret: bool = False
    """Whether the value is masked wherever it would be shown."""

    @property
    def variable(self) -> str:
        """The name of the flag's environment variable."""
        return "ETCD_" + self.name.upper().replace("-", "_")


def _works(name: str, kind: str, default: str, field: str, meaning: str) -> Flag:
    return Flag(name, kind, default, meaning, WORKS, field or name.replace("-", "_"))


def _no_effect(name: str, kind: str, default: str, meaning: str, reason: str) -> Flag:
    return Flag(name, kind, default, meaning, NO_EFFECT, "", reason)


def _refused(name: str, kind: str, default: str, meaning: str, reason: str) -> Flag:
    return Flag(name, kind, default, meaning, REFUSED, "", reason)


def _renamed(name: str, kind: str, default: str, successor: str) -> Flag:
    option = successor if ":" not in successor else successor.replace(":", "=") + "=true"
    return Flag(name, kind, default, f"Deprecated: use --{option}.", WORKS, renamed=successor)


_NO_DISCOVERY: Final = (
    "DNS discovery is not implemented; list the members in --initial-cluster, or use --discovery-token"
)
_PEER_TIMEOUTS: Final = "a peer connection is reopened after three election timeouts of silence"
_NO_V2_DISCOVERY: Final = (
    "v2 discovery needs a v2 store; use --discovery-token and --discovery-endpoints (an etcd), or leave the flag out"
)
_NO_TRACING: Final = (
    "spans are not exported; watch /metrics and the slow-request lines of the log (--warning-unary-request-duration)"
)
_NO_CHECKPOINTS: Final = (
    "remaining lease TTLs are not written to the WAL, so a restart resets each lease to its full TTL, as in etcd "
    "by default; leave the flag out"
)

_MEMBER: Final = (
    _works("name", TEXT, "default", "", "Name of this member."),
    _works("data-dir", TEXT, "", "", "The data directory; ${name}.etcd if empty."),
    _refused(
        "wal-dir",
        TEXT,
        "",
        "A separate directory for the WAL.",
        "the WAL is always in <data-dir>/member/wal; to use another disk, mount that disk there",
    ),
    _works("snapshot-count", UNSIGNED, "10000", "", "Log entries between checkpoints, which truncate the WAL."),
    _works(
        "heartbeat-interval", UNSIGNED, "100", "heartbeat_interval_ms", "Milliseconds between the leader's heartbeats."
    ),
    _works(
        "election-timeout",
        UNSIGNED,
        "1000",
        "election_timeout_ms",
        "Milliseconds without a leader before an election starts.",
    ),
    _no_effect(
        "initial-election-tick-advance",
        SWITCH,
        "true",
        "Shorten the first election timeout.",
        "the only member of a cluster leads at once, and members that start together wait for one election timeout",
    ),
    _works("listen-peer-urls", URLS, "http://localhost:2380", "", "URLs to listen on for other members."),
    _works("listen-client-urls", URLS, "http://localhost:2379", "", "URLs to listen on for clients."),
    _works("listen-client-http-urls", URLS, "", "", "URLs that serve only HTTP; the client URLs then serve only gRPC."),
    _no_effect(
        "max-snapshots",
        UNSIGNED,
        "5",
        "Number of snapshot files to keep.",
        "at most three snapshot markers are ever kept",
    ),
    _no_effect(
        "max-wals",
        UNSIGNED,
        "5",
        "Number of WAL files to keep.",
        "a WAL file is deleted once recovery no longer needs it",
    ),
    _refused(
        "memory-mlock",
        SWITCH,
        "false",
        "Lock the store's pages in memory.",
        "the store's file is mapped far beyond its size, so locking it would take all memory; "
        "give the machine enough memory, or forbid swapping (vm.swappiness=0)",
    ),
    _works(
        "quota-backend-bytes", SIGNED, "0", "", "Size limit of the store; 0 means 2 GiB, and a negative value no limit."
    ),
    _no_effect(
        "backend-bbolt-freelist-type",
        TEXT,
        "map",
        "Type of bbolt's freelist.",
        "the store is LMDB, which keeps its free pages in a tree of its own",
    ),
    _works(
        "backend-batch-interval",
        DURATION,
        "100ms",
        "backend_batch_interval_s",
        "Maximum time before the store commits its batch.",
    ),
    _works(
        "backend-batch-limit", SIGNED, "10000", "", "Maximum number of operations before the store commits its batch."
    ),
    _works("max-txn-ops", UNSIGNED, "128", "", "Maximum number of operations in a transaction."),
    _works("max-request-bytes", UNSIGNED, "1572864", "", "Maximum size of a request in bytes."),
    _works("max-response-bytes", UNSIGNED, "268435456", "", "Maximum size of a response in bytes (etcdcore only)."),
    _works("max-concurrent-streams", UNSIGNED, "4294967295", "", "Maximum number of open streams per connection."),
    _works(
        "grpc-keepalive-min-time",
        DURATION,
        "5s",
        "grpc_keepalive_min_time_s",
        "Minimum time that a client must wait between pings.",
    ),
    _works(
        "grpc-keepalive-interval",
        DURATION,
        "2h",
        "grpc_keepalive_interval_s",
        "Interval of the server's pings; 0 disables them.",
    ),
    _works("grpc-keepalive-timeout", DURATION, "20s", "grpc_keepalive_timeout_s", "Timeout of the server's pings."),
    _works("socket-reuse-port", SWITCH, "false", "", "Set SO_REUSEPORT on the listeners."),
    _no_effect("socket-reuse-address", SWITCH, "false", "Set SO_REUSEADDR on the listeners.", "it is always set"),
    _works("enable-grpc-gateway", SWITCH, "true", "", "Serve the JSON gateway under /v3/."),
    _no_effect("raft-read-timeout", DURATION, "5s", "Read timeout between members.", _PEER_TIMEOUTS),
    _no_effect("raft-write-timeout", DURATION, "5s", "Write timeout between members.", _PEER_TIMEOUTS),
    _works("feature-gates", GATES, "", "", "Feature gates, as in A=true,B=false."),
    _works("grpc-server", TEXT, "own", "", "gRPC implementation: own (built in) or grpcio (etcdcore only)."),
)
_CLUSTERING: Final = (
    _works(
        "initial-advertise-peer-urls", URLS, "http://localhost:2380", "", "URLs at which other members reach this one."
    ),
    _works(
        "initial-cluster",
        TEXT,
        "default=http://localhost:2380",
        "",
        "The initial members of a new cluster, as name=URL,...",
    ),
    replace(
        _works("initial-cluster-state", TEXT, "new", "", "new to bootstrap a cluster, existing to join one."),
        choices=("new", "existing"),
    ),
    _works("initial-cluster-token", TEXT, "etcd-cluster", "", "Token from which a new cluster's ids are derived."),
    _works("advertise-client-urls", URLS, "http://localhost:2379", "", "Client URLs to publish in the member list."),
    _refused("discovery", TEXT, "", "URL of a v2 discovery service.", _NO_V2_DISCOVERY),
    _works("discovery-token", TEXT, "", "discovery.token", "Token of the new cluster at the discovery cluster."),
    _works("discovery-endpoints", LIST, "", "discovery.endpoints", "Endpoints of the discovery cluster, an etcd."),
    _works(
        "discovery-dial-timeout",
        DURATION,
        "2s",
        "discovery.dial_timeout_s",
        "Timeout for connecting to the discovery cluster.",
    ),
    _works(
        "discovery-request-timeout",
        DURATION,
        "5s",
        "discovery.request_timeout_s",
        "Timeout of a request to the discovery cluster.",
    ),
    _works(
        "discovery-keepalive-time",
        DURATION,
        "2s",
        "discovery.keepalive_time_s",
        "Interval of pings to the discovery cluster.",
    ),
    _works(
        "discovery-keepalive-timeout",
        DURATION,
        "6s",
        "discovery.keepalive_timeout_s",
        "Timeout of pings to the discovery cluster.",
    ),
    _works(
        "discovery-insecure-transport",
        SWITCH,
        "true",
        "discovery.insecure_transport",
        "No TLS for endpoints without a scheme, unless certificates are given.",
    ),
    _works(
        "discovery-insecure-skip-tls-verify",
        SWITCH,
        "false",
        "discovery.insecure_skip_tls_verify",
        "Accept any certificate of the discovery cluster; for tests.",
    ),
    _works("discovery-cert", TEXT, "", "discovery.cert", "Client certificate for the discovery cluster."),
    _works("discovery-key", TEXT, "", "discovery.key", "Key file of --discovery-cert."),
    _works("discovery-cacert", TEXT, "", "discovery.cacert", "CA file for verifying the discovery cluster."),
    _works("discovery-user", TEXT, "", "discovery.user", "User name for the discovery cluster."),
    Flag("discovery-password", TEXT, "", "Password of --discovery-user.", field="discovery.password", is_secret=True),
    replace(
        _refused(
            "discovery-fallback",
            TEXT,
            "exit",
            "What to do when discovery fails.",
            "there is no v2 proxy, so only exit is possible; leave the flag out",
        ),
        choices=("exit", "proxy"),
    ),
    _refused("discovery-proxy", TEXT, "", "HTTP proxy for v2 discovery.", _NO_V2_DISCOVERY),
    _refused("discovery-srv", TEXT, "", "DNS domain whose SRV records list the members.", _NO_DISCOVERY),
    _refused("discovery-srv-name", TEXT, "", "Suffix of the SRV service name.", _NO_DISCOVERY),
    _works("strict-reconfig-check", SWITCH, "true", "", "Refuse membership changes that would lose the quorum."),
    _no_effect("pre-vote", SWITCH, "true", "Use Raft's pre-vote phase.", "pre-vote is always enabled"),
    _works("auto-compaction-retention", TEXT, "0", "", "How much history automatic compaction keeps; 0 disables it."),
    _works("auto-compaction-mode", TEXT, "periodic", "", "periodic (a duration; bare numbers are hours) or revision."),
    replace(
        _no_effect(
            "v2-deprecation", LIST, "write-only", "Deprecation phase of the v2 store.", "etcdcore has no v2 store"
        ),
        choices=("write-only", "write-only-skip-check", "write-only-drop-data", "gone"),
    ),
)
_SECURITY: Final = (
    _works("cert-file", TEXT, "", "client_tls.cert_file", "Certificate of the client port."),
    _works("key-file", TEXT, "", "client_tls.key_file", "Key of the client port."),
    _works("client-cert-auth", SWITCH, "false", "client_tls.client_cert_auth", "Require client certificates."),
    _no_effect(
        "client-cert-file",
        TEXT,
        "",
        "Certificate of etcd's calls to itself.",
        "the gateway calls the services without a connection",
    ),
    _no_effect(
        "client-key-file",
        TEXT,
        "",
        "Key of etcd's calls to itself.",
        "the gateway calls the services without a connection",
    ),
    _works("client-crl-file", TEXT, "", "client_tls.crl_file", "Revocation list for client certificates."),
    _works(
        "client-cert-allowed-hostname",
        LIST,
        "",
        "client_tls.allowed_hostnames",
        "Host names allowed in client certificates.",
    ),
    _works("trusted-ca-file", TEXT, "", "client_tls.trusted_ca_file", "CA file for verifying client certificates."),
    _works(
        "auto-tls", SWITCH, "false", "client_tls.auto_tls", "Generate a self-signed certificate for the client port."
    ),
    _works("peer-cert-file", TEXT, "", "peer_tls.cert_file", "Certificate of the peer port."),
    _works("peer-key-file", TEXT, "", "peer_tls.key_file", "Key of the peer port."),
    _works("peer-client-cert-auth", SWITCH, "false", "peer_tls.client_cert_auth", "Require certificates from peers."),
    _works(
        "peer-client-cert-file", TEXT, "", "peer_tls.client_cert_file", "Certificate for outgoing peer connections."
    ),
    _works("peer-client-key-file", TEXT, "", "peer_tls.client_key_file", "Key for outgoing peer connections."),
    _works("peer-trusted-ca-file", TEXT, "", "peer_tls.trusted_ca_file", "CA file for verifying peer certificates."),
    _works("peer-cert-allowed-cn", LIST, "", "peer_tls.allowed_cns", "Common names allowed in peer certificates."),
    _works(
        "peer-cert-allowed-hostname", LIST, "", "peer_tls.allowed_hostnames", "Host names allowed in peer certificates."
    ),
    _works(
        "peer-auto-tls", SWITCH, "false", "peer_tls.auto_tls", "Generate a self-signed certificate for the peer port."
    ),
    _works(
        "self-signed-cert-validity",
        UNSIGNED,
        "1",
        "tls.validity_years",
        "Validity of self-signed certificates in years.",
    ),
    _works("peer-crl-file", TEXT, "", "peer_tls.crl_file", "Revocation list for peer certificates."),
    _works("cipher-suites", LIST, "", "tls.cipher_suites", "Cipher suites of TLS 1.2."),
    _works("cors", ORIGINS, "*", "", "Origins that browsers may call from."),
    _works("host-whitelist", LIST, "*", "", "Host names that plain HTTP requests may use."),
    _works("tls-min-version", TEXT, "TLS1.2", "tls.min_version", "Minimum TLS version."),
    _works("tls-max-version", TEXT, "", "tls.max_version", "Maximum TLS version."),
)
_AUTH: Final = (
    _works("auth-token", TEXT, "simple", "", "Token type: simple, or jwt,sign-method=…,pub-key=…,priv-key=…,ttl=…"),
    _works("bcrypt-cost", UNSIGNED, "10", "", "bcrypt cost of password hashes."),
    _works("auth-token-ttl", UNSIGNED, "300", "", "Seconds after which an unused simple token expires."),
)
_MONITORING: Final = (
    _no_effect(
        "enable-pprof",
        SWITCH,
        "false",
        "Go's profiler over HTTP.",
        "pprof is specific to Go; profile the process with py-spy (py-spy record --pid …)",
    ),
    _works("metrics", TEXT, "basic", "", "basic, or extensive for histograms of calls."),
    _works("listen-metrics-urls", URLS, "", "", "Additional URLs that serve only the metrics and health pages."),
)
_LOGGING: Final = (
    _refused("logger", TEXT, "zap", "The logging library.", "the log always has zap's format; leave the flag out"),
    _works("log-outputs", LIST, "default", "", "default, stdout, stderr or files."),
    _works("log-level", TEXT, "info", "", "debug, info, warn, error, panic or fatal."),
    _works("log-format", TEXT, "json", "", "json or console."),
    _works("enable-log-rotation", SWITCH, "false", "", "Rotate the log file."),
    _works(
        "log-rotation-config-json",
        TEXT,
        '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}',
        "",
        "Rotation settings: maxsize in MiB, maxage in days.",
    ),
    _works(
        "warning-unary-request-duration",
        DURATION,
        "300ms",
        "warning_unary_request_duration_s",
        "Log a warning for a unary request that takes longer.",
    ),
)
_TRACING: Final = (
    _renamed("experimental-enable-distributed-tracing", SWITCH, "false", "enable-distributed-tracing"),
    _refused("enable-distributed-tracing", SWITCH, "false", "Send spans to a collector.", _NO_TRACING),
    _renamed("experimental-distributed-tracing-address", TEXT, "localhost:4317", "distributed-tracing-address"),
    _no_effect("distributed-tracing-address", TEXT, "localhost:4317", "Address of the span collector.", _NO_TRACING),
    _renamed("experimental-distributed-tracing-service-name", TEXT, "etcd", "distributed-tracing-service-name"),
    _no_effect("distributed-tracing-service-name", TEXT, "etcd", "Service name in spans.", _NO_TRACING),
    _renamed("experimental-distributed-tracing-instance-id", TEXT, "", "distributed-tracing-instance-id"),
    _no_effect("distributed-tracing-instance-id", TEXT, "", "Instance id in spans.", _NO_TRACING),
    _renamed("experimental-distributed-tracing-sampling-rate", SIGNED, "0", "distributed-tracing-sampling-rate"),
    _no_effect("distributed-tracing-sampling-rate", SIGNED, "0", "Spans sampled per million.", _NO_TRACING),
)
_EXPERIMENTAL: Final = (
    _renamed("experimental-initial-corrupt-check", SWITCH, "false", "feature-gates:InitialCorruptCheck"),
    _renamed("experimental-corrupt-check-time", DURATION, "0s", "corrupt-check-time"),
    _works(
        "corrupt-check-time",
        DURATION,
        "0s",
        "corrupt_check_time_s",
        "Interval at which the leader compares the members' hashes; 0 disables it.",
    ),
    _renamed("experimental-compact-hash-check-enabled", SWITCH, "false", "feature-gates:CompactHashCheck"),
    _renamed("experimental-compact-hash-check-time", DURATION, "1m", "compact-hash-check-time"),
    _works(
        "compact-hash-check-time",
        DURATION,
        "1m",
        "compact_hash_check_time_s",
        "Interval at which the leader compares the last compaction's hashes, with the gate CompactHashCheck.",
    ),
    _renamed("experimental-enable-lease-checkpoint", SWITCH, "false", "feature-gates:LeaseCheckpoint"),
    _renamed("experimental-compaction-batch-limit", SIGNED, "1000", "compaction-batch-limit"),
    _works("compaction-batch-limit", SIGNED, "1000", "", "Maximum number of revisions per compaction step."),
    _renamed("experimental-peer-skip-client-san-verification", SWITCH, "false", "peer-skip-client-san-verification"),
    _no_effect(
        "peer-skip-client-san-verification",
        SWITCH,
        "false",
        "Do not verify a peer's address against its certificate.",
        "addresses in peers' certificates are never verified",
    ),
    _renamed("experimental-watch-progress-notify-interval", DURATION, "10m", "watch-progress-notify-interval"),
    _works(
        "watch-progress-notify-interval",
        DURATION,
        "10m",
        "watch_progress_notify_interval_s",
        "Time between progress notifications.",
    ),
    _renamed("experimental-warning-apply-duration", DURATION, "100ms", "warning-apply-duration"),
    _works(
        "warning-apply-duration",
        DURATION,
        "100ms",
        "warning_apply_duration_s",
        "Log a warning for an entry that takes longer to apply.",
    ),
    _renamed(
        "experimental-txn-mode-write-with-shared-buffer", SWITCH, "true", "feature-gates:TxnModeWriteWithSharedBuffer"
    ),
    _renamed(
        "experimental-bootstrap-defrag-threshold-megabytes", UNSIGNED, "0", "bootstrap-defrag-threshold-megabytes"
    ),
    _no_effect(
        "bootstrap-defrag-threshold-megabytes",
        UNSIGNED,
        "0",
        "Defragment at startup if that frees this much space.",
        "the store reuses freed pages by itself",
    ),
    _renamed("experimental-warning-unary-request-duration", DURATION, "300ms", "warning-unary-request-duration"),
    _works("max-learners", SIGNED, "1", "", "Maximum number of learners."),
    _renamed("experimental-compaction-sleep-interval", DURATION, "10ms", "compaction-sleep-interval"),
    _works(
        "compaction-sleep-interval",
        DURATION,
        "10ms",
        "compaction_sleep_interval_s",
        "Pause between the steps of a compaction.",
    ),
    _renamed("experimental-downgrade-check-time", DURATION, "5s", "downgrade-check-time"),
    _no_effect(
        "downgrade-check-time",
        DURATION,
        "5s",
        "Interval of downgrade status checks.",
        "the version is checked at a fixed interval",
    ),
    _renamed("experimental-enable-lease-checkpoint-persist", SWITCH, "false", "feature-gates:LeaseCheckpointPersist"),
    _renamed("experimental-memory-mlock", SWITCH, "false", "memory-mlock"),
    _renamed("experimental-snapshot-catchup-entries", UNSIGNED, "5000", "snapshot-catchup-entries"),
    _works("snapshot-catchup-entries", UNSIGNED, "5000", "", "Log entries kept in memory for members that lag."),
    _renamed("experimental-stop-grpc-service-on-defrag", SWITCH, "false", "feature-gates:StopGRPCServiceOnDefrag"),
)
_UNSAFE: Final = (
    _works("force-new-cluster", SWITCH, "false", "", "Remove all other members and continue with this member's data."),
    _works(
        "unsafe-no-fsync",
        SWITCH,
        "false",
        "",
        "Never call fsync; acknowledged writes can be lost if the machine crashes.",
    ),
)
_IGNORED_NAMES: Final = (
    "cluster-active-size", "cluster-remove-delay", "cluster-sync-interval", "config", "force", "max-result-buffer",
    "max-retry-attempts", "peer-heartbeat-interval", "peer-election-timeout", "retry-interval", "snapshot", "v", "vv",
)  # fmt: skip
IGNORED: Final = tuple(
    _no_effect(name, TEXT, "", "A flag of etcd before version 2.", "etcd ignores it too") for name in _IGNORED_NAMES
)

SECTIONS: Final = (
    ("Member", _MEMBER),
    ("Clustering", _CLUSTERING),
    ("Security", _SECURITY),
    ("Auth", _AUTH),
    ("Monitoring", _MONITORING),
    ("Logging", _LOGGING),
    ("Distributed tracing", _TRACING),
    ("Tuning and formerly experimental flags", _EXPERIMENTAL),
    ("Unsafe", _UNSAFE),
)
FLAGS: Final = {flag.name: flag for _, flags in SECTIONS for flag in flags} | {flag.name: flag for flag in IGNORED}

FILE_ONLY: Final = {
    "client-cert-allowed-cn": _works(
        "client-cert-allowed-cn", LIST, "", "client_tls.allowed_cns", "Common names allowed in client certificates."
    ),
    "client-skip-client-san-verification": _no_effect(
        "client-skip-client-san-verification",
        SWITCH,
        "false",
        "Do not verify a client's address against its certificate.",
        "addresses in clients' certificates are never verified",
    ),
}
"""Settings of the configuration file's `client-transport-security` section that have no flag."""
KNOWN: Final = FLAGS | FILE_ONLY
MASKER: Final = Masker({name: flag.is_secret for name, flag in KNOWN.items()})

GATES_REFUSED: Final = {"LeaseCheckpoint": _NO_CHECKPOINTS, "LeaseCheckpointPersist": _NO_CHECKPOINTS}
"""The etcd feature gates that cannot be enabled in etcdcore, each with the reason."""
