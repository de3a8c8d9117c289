"""Lists the zoo.cfg keys that are not settings here: they have no effect, are ignored with a warning, or are refused.

A key is refused only if an operator could rely on the protection that it promises. A line that a released version
accepted stays accepted, even if ZooKeeper rejects it. CHANGELOG.md lists the exceptions.

Sources: the same as those of `settings`.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from zkbridge.config.table.key import Kind, Outcome, ZooKey


def _ignored(reason: str, *names: str, unless: tuple[str, ...] = ()) -> Iterator[ZooKey]:
    for name in names:
        yield ZooKey(name, Outcome.IGNORED, reason, unless=unless)


def _without_effect(reason: str, *names: str, kind: Kind = Kind.TEXT, restricts: bool = False) -> Iterator[ZooKey]:
    for line in names:
        for name in line.split():
            yield ZooKey(name, Outcome.NO_EFFECT, reason, kind, restricts=restricts)


def _refused(reason: str, *names: str, unless: tuple[str, ...] = ()) -> Iterator[ZooKey]:
    for line in names:
        for name in line.split():
            yield ZooKey(name, Outcome.REFUSED, reason, unless=unless, restricts=True)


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
    *_without_effect(_PEERS, "sslQuorumReloadCertFiles", kind=Kind.BOOL),
    *_without_effect(
        _PEERS, "quorum.auth.serverRequireSasl quorum.auth.learnerRequireSasl", kind=Kind.BOOL, restricts=True
    ),
    *_without_effect(
        _PEERS,
        "quorum.auth.learner.loginContext quorum.auth.server.loginContext quorum.auth.kerberos.servicePrincipal",
        "quorum.auth.learner.saslLoginContext quorum.auth.server.saslLoginContext",
    ),
    *_without_effect(
        "the --peer- flags set TLS between members; with sslQuorum, a restriction that they lack ends the start",
        "ssl.quorum.*",
        restricts=True,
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
    *_without_effect(
        "these restrict the JVM's TLS; they end the start if a port has TLS", *JVM_TLS_KEYS, restricts=True
    ),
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
    *_without_effect(_OPENSSL, "ssl.sslProvider fips-mode"),
    *_without_effect("this server calls no other one with these settings", "ssl.hostnameVerification", kind=Kind.TRUE),
)

_BARE_PREFIXES: Final = ("com.sun.", "java.", "jdk.", "jute.")
"""Prefixes of the system properties that ZooKeeper or the JVM reads without `zookeeper.` in front."""

UNUSED_KEYS: Final = tuple(
    replace(key, is_bare=key.name.startswith(_BARE_PREFIXES))
    for key in (*_TLS_KEYS, *_ENSEMBLE_KEYS, *_STORAGE_KEYS, *_PROCESS_KEYS, *_IGNORED_KEYS, *_REFUSED_KEYS)
)
