"""Every key of a zoo.cfg: what becomes of it here, and how its value is read.

This table is the only list: the start's lines, the refusals, `zkbridge config check` and docs/settings.md are made from
it. A key works, has no effect (the log says why), or is refused because the server would be unsafe without the feature.
A line with which a released version started is accepted even if ZooKeeper refuses it. CHANGELOG.md lists the
exceptions under "Upgrading".

Sources: ZooKeeper 3.9's administrator's guide; QuorumPeerConfig.parseProperties, which turns each key that it does not
know into the system property `zookeeper.<key>`; the classes that read those properties.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import Enum
from typing import Final

from etcdcore.masking import Masker

__all__ = [
    "ENSEMBLE_PROVIDER",
    "JVM_TLS_KEYS",
    "KEYS",
    "KEY_MASKER",
    "PROMETHEUS_PROVIDER",
    "Kind",
    "Outcome",
    "ZooKey",
    "find_key",
    "restrictions_in",
]


class Outcome(Enum):
    """What becomes of a key."""

    WORKS = "works"
    NO_EFFECT = "no effect"
    IGNORED = "ignored"
    """The key asks for a feature that is missing. The server starts and logs a warning."""
    REFUSED = "refused"


class Kind(Enum):
    """How a value is read. Each kind accepts at least what ZooKeeper accepts for the key."""

    TEXT = "text"
    INT = "whole number"
    """Decimal, or hexadecimal after 0x."""
    LONG = "whole number, 64 bit"
    PROPERTY_INT = "whole number or the default"
    """Integer.getInteger, which takes 0x and a leading 0 for octal; the default for anything else."""
    BOOL = "true or false"
    """`yes` and `no` are accepted as well."""
    TRUE = "true, or else false"
    """Boolean.parseBoolean."""
    TRUE_OR_YES = "true or yes, or else false"
    YES = "yes, or else no"
    """Exactly this word."""
    CHOICE = "one of a list"
    WORD = "one of a list, in any case"


@dataclass(frozen=True, slots=True)
class ZooKey:
    """One key. A trailing `.N` or `.*` of the name stands for whatever follows.

    `text`: what it does, or why it has no effect, or why it is refused and the cure. `default`: in words, for a file
    without the key. `unless`: the values with which a refused or ignored key asks for nothing that is missing.
    `is_lenient`: a value that is not of the key's kind causes a warning instead of a refusal, and the default applies.
    `is_secret`: the value is never shown. `restricts`: the key can restrict access, so it works or stops the start,
    from whichever source it comes. `grants`: it can lift a restriction. `is_bare`: ZooKeeper reads it only as a system
    property without `zookeeper.` in front.
    """

    name: str
    outcome: Outcome
    text: str
    kind: Kind = Kind.TEXT
    default: str = ""
    choices: tuple[str, ...] = ()
    unless: tuple[str, ...] = ()
    is_secret: bool = False
    is_lenient: bool = False
    restricts: bool = False
    grants: bool = False
    is_bare: bool = False


def _works(name: str, text: str, kind: Kind = Kind.TEXT, default: str = "", is_secret: bool = False) -> ZooKey:
    return ZooKey(name, Outcome.WORKS, text, kind, default, is_secret=is_secret)


def _lenient(name: str, text: str, kind: Kind, default: str = "") -> ZooKey:
    return ZooKey(name, Outcome.WORKS, text, kind, default, is_lenient=True)


def _ignored(reason: str, *names: str, unless: tuple[str, ...] = ()) -> Iterator[ZooKey]:
    for name in names:
        yield ZooKey(name, Outcome.IGNORED, reason, unless=unless)


def _without_effect(reason: str, *names: str, kind: Kind = Kind.TEXT) -> Iterator[ZooKey]:
    for line in names:
        for name in line.split():
            yield ZooKey(name, Outcome.NO_EFFECT, reason, kind)


def _refused(reason: str, *names: str, unless: tuple[str, ...] = (), is_secret: bool = False) -> Iterator[ZooKey]:
    for line in names:
        for name in line.split():
            yield ZooKey(name, Outcome.REFUSED, reason, unless=unless, is_secret=is_secret)


def _store_type(name: str) -> ZooKey:
    text = "Its type. What the file holds counts: JKS is what keytool of Java 9 and later writes as PKCS12, too."
    return ZooKey(name, Outcome.WORKS, text, Kind.WORD, "by the file's name", ("pem", "pkcs12", "jks"))


_STORE: Final = "the store under the znodes has its own log, checkpoints and compaction"
_NO_SNAPSHOTS: Final = "the AdminServer refuses snapshot and restore in any case, and names what to do instead"
_SYNCED: Final = "every write is on the disk before it is acknowledged, always"
_GROUPS: Final = "writes that arrive together are synced together, without a delay that could be tuned"
_RAFT: Final = "members elect and keep up as etcd's do; --heartbeat-interval and --election-timeout say how fast"
_ELECTION_PORT: Final = "members elect on the quorum port"
_PEERS: Final = "members prove themselves by certificates: see the --peer- flags"
_NO_JVM: Final = "there is no JVM and no pool of threads to tune"
_NO_CACHE: Final = "answers are made from memory as fast as a cache would give them"
_WATCHES: Final = "there is one table of watches, which needs no cleaner"
_BOUNDED: Final = "requests in process are bounded by globalOutstandingLimit, and a socket is not read beyond that"
_CONNECTIONS: Final = "connections are bounded by maxCnxns and maxClientCnxns only"
_NO_TRACE: Final = "there is no such trace; the log and the metrics say what is done"
_NO_PROPERTY: Final = "ZooKeeper reads this name from no file either; it is the guide's name of a system property"
_NO_KERBEROS: Final = "there is no Kerberos here; the users of SASL are those of the JAAS file"
_OPENSSL: Final = "TLS is OpenSSL's"
_CUSTOM_TLS: Final = "Java classes are not supported; give certificates by ssl.keyStore and ssl.trustStore"
_WITHOUT_CLIENT_HOSTS: Final = "comparing clients' names with their addresses is not supported; take the key out"
_WITHOUT_REVOCATION: Final = (
    "looking up revoked certificates is not supported yet; take the key out, and let certificates last days"
)
_WITHOUT_HTTPS: Final = "TLS for the AdminServer and metrics is not supported yet; take the key out"
_FACTORIES: Final = tuple(f"org.apache.zookeeper.server.{name}ServerCnxnFactory" for name in ("NIO", "Netty"))
_WATCH_MANAGERS: Final = tuple(f"org.apache.zookeeper.server.watch.WatchManager{name}" for name in ("", "Optimized"))
_AUTH: Final = "org.apache.zookeeper.server.auth."
ENSEMBLE_PROVIDER: Final = f"{_AUTH}EnsembleAuthenticationProvider"
X509_PROVIDER: Final = f"{_AUTH}X509AuthenticationProvider"
SASL_PROVIDER: Final = f"{_AUTH}SASLAuthenticationProvider"
JVM_TLS_KEYS: Final = (
    "com.sun.net.ssl.checkRevocation",
    "java.security.properties",
    "jdk.certpath.disabledAlgorithms",
    "jdk.tls.disabledAlgorithms",
    "jdk.tls.server.cipherSuites",
    "jdk.tls.server.protocols",
)
_DIGEST: Final = "DigestAuthenticationProvider."
PROMETHEUS_PROVIDER: Final = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"
METRICS_PROVIDERS: Final = (
    "org.apache.zookeeper.metrics.impl.DefaultMetricsProvider",
    "org.apache.zookeeper.metrics.impl.NullMetricsProvider",
    PROMETHEUS_PROVIDER,
)

_WORKING: Final = (
    _works("tickTime", "The base unit of time in milliseconds.", Kind.INT, "3000"),
    _works("dataDir", "Where everything is kept."),
    _works("clientPort", "The port for clients; 0 is any free one, or none beside secureClientPort.", Kind.INT),
    _works("clientPortAddress", "The address for clients.", default="every interface"),
    _works("clientPortListenBacklog", "How many connections may wait to be accepted.", Kind.INT, "-1, the system's"),
    _works("minSessionTimeout", "Least session timeout in milliseconds.", Kind.INT, "2 ticks"),
    _works("maxSessionTimeout", "Greatest session timeout in milliseconds.", Kind.INT, "20 ticks"),
    _works("maxClientCnxns", "Connections from one address; 0 or less is no limit.", Kind.INT, "60"),
    _works("maxCnxns", "Connections in all; 0 or less is no limit.", Kind.PROPERTY_INT, "0"),
    _works("clientTcpKeepAlive", "TCP keep-alive on the clients' connections.", Kind.TRUE, "false"),
    _works("nio.sessionlessCnxnTimeout", "When a connection without a session is closed.", Kind.PROPERTY_INT, "10000"),
    _works("4lw.commands.whitelist", "Four-letter words that are answered, or `*`; `srvr` always is.", default="srvr"),
    _works("globalOutstandingLimit", "Requests in process before sockets wait.", Kind.PROPERTY_INT, "1000"),
    _works(
        "jute.maxbuffer",
        "Greatest request in bytes. ZooKeeper takes it as a system property only.",
        Kind.PROPERTY_INT,
        "1048575",
    ),
    _works("extendedTypesEnabled", "TTL nodes.", Kind.TRUE_OR_YES, "false"),
    _works(
        "znode.container.checkIntervalMs",
        "How often containers and TTL nodes are reaped. ZooKeeper takes it as a system property only.",
        Kind.PROPERTY_INT,
        "60000",
    ),
    _works("znode.container.maxPerMinute", "How many of them are reaped in a minute.", Kind.PROPERTY_INT, "10000"),
    _works(
        "znode.container.maxNeverUsedIntervalMs",
        "When a container that never had a child is reaped; 0 is never.",
        Kind.PROPERTY_INT,
        "0",
    ),
    _works("enforceQuota", "Writes above a hard quota are refused.", Kind.TRUE, "false"),
    _works("skipACL", "Only `yes` turns every check of ACLs off.", Kind.YES, "no"),
    _works(_DIGEST + "superDigest", "`user:hash` of the super user.", is_secret=True),
    _works(_DIGEST + "enabled", "Digest authentication.", Kind.TRUE_OR_YES, "true"),
    _works(_DIGEST + "digestAlg", "Its hash, by Java's name; digests in ACLs must be of it.", default="SHA1"),
    _works("enforce.auth.enabled", "Clients without one of enforce.auth.schemes are sent away.", Kind.TRUE, "false"),
    _works("enforce.auth.schemes", "Comma list of `digest`, `ip`, `x509` and `sasl`."),
    _works(
        "ensembleAuthName",
        "Comma list of names: a client that calls the ensemble otherwise is sent to its next server. It needs "
        "authProvider.N with the EnsembleAuthenticationProvider.",
        default="any name",
    ),
    _works(
        "reconfigEnabled",
        "Whether members may be added and removed by `reconfig`. A standalone server refuses it either way.",
        Kind.BOOL,
        "false",
    ),
    _works(
        "server.N",
        "The members, `host:quorum port:election port[:observer][;[address:]port]`; the file myid says which is this "
        "one. They call each other on the quorum port, and nobody listens on the election port.",
    ),
    _lenient("standaloneEnabled", "`false`: one member is a leader that others can join.", Kind.BOOL, "true"),
    _lenient("initLimit", "An ensemble needs it, as in ZooKeeper, and `conf` shows it.", Kind.INT),
    _lenient("syncLimit", "An ensemble needs it, as in ZooKeeper, and `conf` shows it.", Kind.INT),
    _lenient("quorumListenOnAllIPs", "Listen for members on every interface.", Kind.BOOL, "false"),
    _works("version", "The version in /zookeeper/config until the first `reconfig`.", default="0"),
    _works("dynamicConfigFile", "Where the server.N lines stand. The file is read; it is never rewritten."),
    _lenient("multiAddress.enabled", "Several addresses in a server.N line.", Kind.BOOL, "false"),
    _works("datadir.autocreate", "`false`: the data directory must be there already.", Kind.TRUE_OR_YES, "true"),
    _works(
        "db.autocreate",
        "`false`: a data directory that holds nothing ends the start, unless a file `initialize` is in it.",
        Kind.TRUE_OR_YES,
        "true",
    ),
    _works("readonlymode.enabled", "Who asks for no more may read while no leader is known.", Kind.TRUE, "false"),
    _works("admin.enableServer", "The AdminServer. ZooKeeper has it unasked.", default="only `false` turns it off"),
    _works("admin.serverAddress", "Its address; asks for it, too.", default="every interface"),
    _works("admin.serverPort", "Its port; asks for it, too.", Kind.PROPERTY_INT, "8080"),
    _works("admin.commandURL", "Where its commands lie.", default="/commands"),
    _works("admin.idleTimeout", "When its silent connections are closed.", Kind.PROPERTY_INT, "30000"),
    ZooKey(
        "metricsProvider.className",
        Outcome.WORKS,
        "The Prometheus provider opens a port for /metrics.",
        Kind.CHOICE,
        "the default one, which opens none",
        METRICS_PROVIDERS,
        is_lenient=True,
    ),
    _works("metricsProvider.httpHost", "The address of /metrics.", default="every interface"),
    _lenient("metricsProvider.httpPort", "The port of /metrics.", Kind.INT, "7000"),
    _works("metricsProvider.exportJvmInfo", "Metrics of the process beside the server's.", Kind.TRUE, "true"),
    _works("java.net.preferIPv4Stack", "Every interface means those of IPv4 only.", Kind.TRUE, "false"),
    # Ours alone.
    _works("etcdAddress", "`host:port` for etcd's clients. A key of zkbridge's own.", default="nowhere"),
)

_ENSEMBLE_KEYS: Final = (
    *_without_effect(
        _RAFT,
        "observerMasterPort connectToLearnerMasterLimit quorum.cnxn.threads.size",
        "multiAddress.reachabilityCheckTimeoutMs",
        kind=Kind.INT,
    ),
    *_without_effect(_RAFT, "syncEnabled multiAddress.reachabilityCheckEnabled portUnification", kind=Kind.BOOL),
    ZooKey("electionAlg", Outcome.NO_EFFECT, _ELECTION_PORT, Kind.CHOICE, choices=("3",)),
    *_without_effect(_ELECTION_PORT, "electionPortBindRetry"),
    ZooKey("peerType", Outcome.NO_EFFECT, "the server.N line says it", Kind.WORD, choices=("participant", "observer")),
    _works(
        "sslQuorum", "`true` in an ensemble needs the --peer- flags with a trusted CA, all in PEM.", Kind.BOOL, "false"
    ),
    _works("quorum.auth.enableSasl", "`true` is refused in an ensemble: use certificates.", Kind.BOOL, "false"),
    *_without_effect(
        _PEERS, "sslQuorumReloadCertFiles quorum.auth.serverRequireSasl quorum.auth.learnerRequireSasl", kind=Kind.BOOL
    ),
    *_without_effect(
        _PEERS,
        "quorum.auth.learner.loginContext quorum.auth.server.loginContext quorum.auth.kerberos.servicePrincipal",
        "quorum.auth.learner.saslLoginContext quorum.auth.server.saslLoginContext",
    ),
    *_without_effect(
        "the --peer- flags set TLS between members; with sslQuorum, a restriction that they lack ends the start",
        "ssl.quorum.*",
    ),
    ZooKey("ssl.quorum.keyStore.password", Outcome.NO_EFFECT, _PEERS, is_secret=True),
    ZooKey("ssl.quorum.trustStore.password", Outcome.NO_EFFECT, _PEERS, is_secret=True),
    *_without_effect("one member is a majority; in an ensemble they are refused", "group.N weight.N"),
    *_without_effect(
        _RAFT,
        "oraclePath leaderServes cnxTimeout quorumCnxnTimeoutMs tcpKeepAlive",
        "fastleader.minNotificationInterval fastleader.maxNotificationInterval",
        "observer.reconnectDelayMs observer.election.DelayMs observer.syncEnabled observerMaster.sizeLimit",
        "leader.maxConcurrentSnapSyncs leader.maxConcurrentDiffSyncs leader.maxTimeToWaitForEpoch",
        "leader.closeSocketAsync leader.ackLoggingFrequency leader.nodelay learner.closeSocketAsync",
        "learner.asyncSending follower.nodelay follower.skipLearnerRequestToNextProcessor forceSnapshotSync",
        "forward_learner_requests_to_commit_processor_disabled leaderConnectDelayDuringRetryMs",
        "maxConcurrentSnapSyncs maxConcurrentDiffSyncs maxTimeToWaitForEpoch",
    ),
    *_without_effect(
        "every session is a global one, which survives a restart of the server",
        "localSessionsEnabled localSessionsUpgradingEnabled",
        kind=Kind.BOOL,
    ),
)

_STORAGE_KEYS: Final = (
    *_without_effect("the log lies in dataDir, beside everything else", "dataLogDir"),
    *_without_effect(_STORE, "autopurge.snapRetainCount autopurge.purgeInterval", kind=Kind.INT),
    *_without_effect(
        _STORE,
        "preAllocSize snapCount commitLogCount snapSizeLimitInKb txnLogSizeLimitInKb snapshotSizeFactor",
        "minSnapshotIntervalInSeconds snapshot.compression.method snapshot.trust.empty digest.enabled",
        "serializeLastProcessedZxid.enabled closeSessionTxn.enabled",
    ),
    *_without_effect("slow syncs are in the metrics, not in the log", "fsync.warningthresholdms"),
    *_without_effect(_SYNCED, "forceSync"),
    *_without_effect(_GROUPS, "flushDelay maxWriteQueuePollTime maxBatchSize"),
)

_PROCESS_KEYS: Final = (
    ZooKey("serverCnxnFactory", Outcome.NO_EFFECT, "there is one kind of listener", Kind.CHOICE, choices=_FACTORIES),
    ZooKey("watchManagerName", Outcome.NO_EFFECT, _WATCHES, Kind.CHOICE, choices=_WATCH_MANAGERS),
    *_without_effect(
        _WATCHES,
        "watcherCleanThreadsNum watcherCleanThreshold watcherCleanIntervalInSeconds maxInProcessingDeadWatchers",
        "bitHashCacheSize",
    ),
    *_without_effect(
        _NO_JVM,
        "nio.numSelectorThreads nio.numWorkerThreads nio.directBufferBytes nio.shutdownTimeout",
        "commitProcessor.numWorkerThreads commitProcessor.maxReadBatchSize commitProcessor.maxCommitBatchSize",
        "commitProcessor.shutdownTimeout netty.advancedFlowControl.enabled intBufferStartingSizeBytes",
        "jmx.log4j.disable jmx.log4j.mbean",
    ),
    *_without_effect("what is stored may be as long as a request", "jute.maxbuffer.extrasize"),
    *_without_effect("the AdminServer speaks HTTP/1.1", "admin.httpVersion"),
    *_without_effect(_NO_SNAPSHOTS, "admin.rateLimiterIntervalInMS", kind=Kind.INT),
    *_without_effect(_NO_SNAPSHOTS, "admin.snapshot.enabled admin.restore.enabled", kind=Kind.TRUE),
    *_without_effect(_NO_JVM, "jvm.pause.monitor", kind=Kind.BOOL),
    *_without_effect(
        _NO_JVM, "jvm.pause.info-threshold.ms jvm.pause.warn-threshold.ms jvm.pause.sleep.time.ms", kind=Kind.LONG
    ),
    *_without_effect(
        "metrics are made when they are asked for",
        "metricsProvider.numWorkerThreads metricsProvider.maxQueueSize metricsProvider.workerShutdownTimeoutMs",
    ),
    *_without_effect(_NO_CACHE, "maxResponseCacheSize maxGetChildrenResponseCacheSize"),
    *_without_effect(
        _BOUNDED,
        "request_throttle_max_requests request_throttle_stall_time request_throttle_drop_stale",
        "request_stale_latency_check request_stale_connection_check request_throttler.shutdownTimeout",
        "largeRequestMaxBytes largeRequestThreshold throttled_op_wait_time",
    ),
    *_without_effect(
        _CONNECTIONS,
        "connection_throttle_tokens connection_throttle_fill_time connection_throttle_fill_count",
        "connection_throttle_freeze_time connection_throttle_drop_increase connection_throttle_drop_decrease",
        "connection_throttle_decrease_ratio connection_throttle_weight_enabled",
        "connection_throttle_global_session_weight connection_throttle_local_session_weight",
        "connection_throttle_renew_session_weight",
        "netty.server.earlyDropSecureConnectionHandshakes",
    ),
    *_without_effect(
        _NO_PROPERTY,
        "connectionMaxTokens connectionTokenFillTime connectionTokenFillCount connectionFreezeTime",
        "connectionDropIncrease connectionDropDecrease connectionDecreaseRatio requestThrottleLimit",
        "requestThrottleStallTime requestThrottleDropStale requestStaleLatencyCheck requestStaleConnectionCheck",
        "throttledOpWaitTime advancedFlowControlEnabled outstandingHandshake.limit",
    ),
    *_without_effect(_NO_TRACE, "messageTracker.BufferSize messageTracker.Enabled pathStats.*"),
    *_without_effect("data of ZooKeeper 3.5.3 can't be read here", "emulate353TTLNodes"),
    *_without_effect("ACLs are checked when a request is decided", "enableEagerACLCheck"),
    *_without_effect("nobody is known by a proxy's header", "IPAuthenticationProvider.usexforwardedfor"),
    *_without_effect("without an audit log nothing is loaded for it", "audit.impl.class"),
    *_without_effect(_NO_KERBEROS, "kerberos.* security.auth_to_local requireKerberosConfig server.realm"),
    *_without_effect(
        "the log goes to standard error; --log-level sets its level",
        "log.dir log.file log.threshold root.logger console.threshold",
    ),
    *_without_effect(
        "only ZooKeeper's clients read it",
        "client.secure clientCnxnSocket sasl.client sasl.client.* sasl.clientconfig",
    ),
    *_without_effect("these restrict the JVM's TLS; they end the start if a port has TLS", *JVM_TLS_KEYS),
)

_IGNORED_KEYS: Final = (
    *_ignored("no audit log is written", "audit.enable", unless=("false", "no")),
    *_ignored("the AdminServer serves plain HTTP only", "admin.portUnification", unless=("false", "no")),
    *_ignored(
        "metrics are served over plain HTTP only; with httpsPort and no httpPort they are not served",
        "metricsProvider.httpsPort",
        "metricsProvider.ssl.*",
    ),
    *(
        ZooKey(f"metricsProvider.ssl.{store}.password", Outcome.IGNORED, "metrics have no TLS", is_secret=True)
        for store in ("keyStore", "trustStore")
    ),
    *_ignored(
        "ZooKeeper does not read it either; sessionRequireClientSASLAuth=true keeps anonymous clients out",
        "requireClientAuthScheme",
    ),
)

_REFUSED_KEYS: Final = (
    *_refused(_CUSTOM_TLS, "ssl.context.supplier.class"),
    *_refused(_CUSTOM_TLS, "ssl.authProvider", unless=("x509",)),
    *_refused(_WITHOUT_CLIENT_HOSTS, "ssl.clientHostnameVerification", unless=("false",)),
    *_refused(_WITHOUT_REVOCATION, "ssl.crl ssl.ocsp", unless=("false",)),
    *_refused(
        "Java's security policies are not supported; take the key out",
        "java.security.manager",
        unless=("allow", "disallow"),
    ),
    *_refused(_WITHOUT_HTTPS, "admin.forceHttps admin.needClientAuth", unless=("false",)),
    *_refused(
        "this authentication provider is not supported; digest, ip, x509, sasl and ensemble are, take the key out",
        "authProvider authProvider.N",
        unless=(
            f"{_AUTH}DigestAuthenticationProvider",
            f"{_AUTH}IPAuthenticationProvider",
            X509_PROVIDER,
            SASL_PROVIDER,
            ENSEMBLE_PROVIDER,
        ),
    ),
)

_TLS_KEYS: Final = (
    _works("secureClientPort", "The port for clients that speak TLS; it may be the only one.", Kind.INT),
    _works("secureClientPortAddress", "Its address.", default="every interface"),
    _works("client.portUnification", "clientPort takes plain clients and those with TLS.", Kind.TRUE, "false"),
    _works("ssl.keyStore.location", "The server's certificate with its chain and key. TLS needs it."),
    _works("ssl.keyStore.password", "Its password.", is_secret=True),
    _works("ssl.keyStore.passwordPath", "A file with its password, which wins over the key above."),
    _store_type("ssl.keyStore.type"),
    _works("ssl.trustStore.location", "Who signs the certificates of clients."),
    _works("ssl.trustStore.password", "Its password.", is_secret=True),
    _works("ssl.trustStore.passwordPath", "A file with its password, which wins over the key above."),
    _store_type("ssl.trustStore.type"),
    ZooKey(
        "ssl.clientAuth",
        Outcome.WORKS,
        "Whether clients must show a certificate, may, or are not asked.",
        Kind.WORD,
        "need",
        ("need", "want", "none"),
    ),
    _works("ssl.protocol", "The version of TLS, if ssl.enabledProtocols does not say.", default="TLSv1.2 and TLSv1.3"),
    _works("ssl.enabledProtocols", "Comma list of `TLSv1.2` and `TLSv1.3`."),
    _works(
        "ssl.ciphersuites",
        "Comma list of cipher suites by Java's names. One suite of TLS 1.3 enables all three, with a warning.",
        default="OpenSSL's choice",
    ),
    _works(
        "ssl.handshakeDetectionTimeoutMillis",
        "Who takes longer for his first byte, or for the handshake, is cut.",
        Kind.PROPERTY_INT,
        "5000",
    ),
    _works("client.certReload", "Changed stores are read again without a restart.", Kind.TRUE, "false"),
    _works(
        "netty.server.outstandingHandshake.limit",
        "Connections that have not finished their handshake; 0 or less is the default.",
        Kind.PROPERTY_INT,
        "4096",
    ),
    _works("X509AuthenticationProvider.superUser", "The subject of the super user's certificate."),
    *_without_effect(_OPENSSL, "ssl.sslProvider fips-mode"),
    *_without_effect("this server calls no other one with these settings", "ssl.hostnameVerification", kind=Kind.TRUE),
)

_SASL_KEYS: Final = (
    _works(
        "java.security.auth.login.config",
        "The JAAS file with the users of SASL. ZooKeeper takes it as a system property only.",
    ),
    _works("sasl.serverconfig", "The section of that file.", default="Server"),
    _works("SASLAuthenticationProvider.superPassword", "Wins over the file's for its user `super`.", is_secret=True),
    _works("superUser", "A SASL user who may do anything."),
    _works("superUser.N", "Another one."),
    _works("letAnySaslUserDoX", "What an ACL lets this SASL user do, each of them may do."),
    _works("allowSaslFailedClients", "Who fails to authenticate by SASL may stay, as nobody.", Kind.TRUE, "false"),
    _works("sessionRequireClientSASLAuth", "As enforce.auth.* with the scheme `sasl`, and wins.", Kind.TRUE, "false"),
)

_RESTRICTING: Final = (
    "4lw.commands.whitelist",
    "admin.enableServer",
    "admin.serverAddress",
    "clientPortAddress",
    "enforce.auth.",
    "ensembleAuthName",
    "java.net.preferIPv4Stack",
    "java.security.auth.",
    "maxClientCnxns",
    "maxCnxns",
    "metricsProvider.httpHost",
    "quorum.auth.enableSasl",
    "quorum.auth.learnerRequireSasl",
    "quorum.auth.serverRequireSasl",
    "sasl.serverconfig",
    "secureClientPort",
    "secureClientPortAddress",
    "sessionRequireClientSASLAuth",
    "ssl.ciphersuites",
    "ssl.clientAuth",
    "ssl.enabledProtocols",
    "ssl.protocol",
    "ssl.quorum.*",
    "ssl.trustStore.location",
    "sslQuorum",
    _DIGEST + "enabled",
    *JVM_TLS_KEYS,
)
_GRANTING: Final = (
    "allowSaslFailedClients",
    "client.portUnification",
    "etcdAddress",
    "letAnySaslUserDoX",
    "reconfigEnabled",
    "SASLAuthenticationProvider.superPassword",
    "skipACL",
    "superUser",
    "superUser.",
    "X509AuthenticationProvider.superUser",
    _DIGEST + "superDigest",
)
_BARE: Final = (
    "com.sun.",
    "java.",
    "jdk.",
    "jute.maxbuffer",
    "jute.maxbuffer.",
    "readonlymode.enabled",
    "znode.container.",
)


def _is_listed(key: ZooKey, names: tuple[str, ...]) -> bool:
    """A name that ends with a dot stands for every key that begins with it."""
    return any(key.name.startswith(name) if name.endswith(".") else key.name == name for name in names)


_UNMARKED_KEYS: Final = (
    *_WORKING,
    *_TLS_KEYS,
    *_SASL_KEYS,
    *_ENSEMBLE_KEYS,
    *_STORAGE_KEYS,
    *_PROCESS_KEYS,
    *_IGNORED_KEYS,
    *_REFUSED_KEYS,
)
KEYS: Final = tuple(
    replace(
        key,
        restricts=key.outcome is Outcome.REFUSED or _is_listed(key, _RESTRICTING),
        grants=_is_listed(key, _GRANTING),
        is_bare=_is_listed(key, _BARE),
    )
    for key in _UNMARKED_KEYS
)
KEY_MASKER: Final = Masker({key.name: key.is_secret for key in KEYS})
_BY_NAME: Final = {key.name: key for key in KEYS}
_PATTERNS: Final = tuple(
    (re.compile(re.escape(key.name[:-1]) + r".+", re.DOTALL), key) for key in KEYS if key.name.endswith((".N", ".*"))
)


def find_key(name: str) -> ZooKey | None:
    """The key of this name, which has no `zookeeper.` in front; None for one that ZooKeeper does not know either."""
    found = _BY_NAME.get(name)
    if found is not None:
        return found
    for pattern, key in _PATTERNS:
        if pattern.fullmatch(name):
            return key
    # Groups and weights need no dot for ZooKeeper.
    for beginning in ("group", "weight"):
        if name.startswith(beginning):
            return _BY_NAME[beginning + ".N"]
    return None


def restrictions_in(text: str) -> list[str]:
    """The restricting keys that a text spells as system properties, whether or not the flags are well-formed."""
    names = re.findall(r"(?:-D(?!zookeeper\.)|zookeeper\.|(?=java\.security\.))(\w[\w.]{0,100})(?![\w./-])", text)
    return [name for name in dict.fromkeys(names) if (key := find_key(name)) is not None and key.restricts]
