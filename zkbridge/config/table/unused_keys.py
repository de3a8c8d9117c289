"""Lists the zoo.cfg keys that this server does not implement, and the server's reaction to each key.

The server logs a message or a warning, or refuses to start. It refuses only if the key requests a protection that an
operator could wrongly believe to be in force. For compatibility, a zoo.cfg line that an earlier release of zkbridge
accepted stays accepted, even if ZooKeeper rejects the line. CHANGELOG.md lists the exceptions.

The keys are taken from ZooKeeper's administrator's guide and from the ZooKeeper classes that read them.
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


_STORE: Final = "the embedded store has its own log, checkpoints and compaction"
_NO_SNAPSHOTS: Final = "the AdminServer always rejects snapshot and restore, and names the alternative"
_SYNCED: Final = "every write is synced to disk before it is acknowledged"
_GROUPS: Final = "concurrent writes share one sync, and there is no delay to tune"
_RAFT: Final = "members elect and replicate with Raft; tune it with --heartbeat-interval and --election-timeout"
_ELECTION_PORT: Final = "elections use the quorum port"
_PEERS: Final = "members authenticate by certificates; see the --peer- flags"
_NO_JVM: Final = "there is no JVM and no thread pool to tune"
_NO_CACHE: Final = "responses are built from memory and need no cache"
_WATCHES: Final = "there is one watch table, and it needs no cleaner thread"
_BOUNDED: Final = "only globalOutstandingLimit throttles requests; at that limit the server stops reading"
_CONNECTIONS: Final = "only maxCnxns and maxClientCnxns limit connections"
_NO_TRACE: Final = "this tracing is not implemented; use the log and the metrics"
_NO_PROPERTY: Final = (
    "ZooKeeper ignores it too; its guide uses this name for a system property that is spelled differently"
)
_NO_KERBEROS: Final = "Kerberos is not supported; SASL users come from the JAAS file"
_OPENSSL: Final = "TLS always uses OpenSSL"
_CUSTOM_TLS: Final = "Java classes are not supported; configure certificates with ssl.keyStore and ssl.trustStore"
_WITHOUT_CLIENT_HOSTS: Final = "verifying the host names of clients is not supported; remove the key"
_WITHOUT_REVOCATION: Final = "revocation checks are not supported; remove the key, and use short-lived certificates"
_WITHOUT_HTTPS: Final = "TLS for the AdminServer and metrics is not supported; remove the key"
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
    ZooKey(
        "peerType", Outcome.NO_EFFECT, "the server.N line sets the role", Kind.WORD, choices=("participant", "observer")
    ),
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
        "the --peer- flags configure TLS between members; with sslQuorum, they must provide each restriction",
        "ssl.quorum.*",
        restricts=True,
    ),
    ZooKey("ssl.quorum.keyStore.password", Outcome.NO_EFFECT, _PEERS, is_secret=True),
    ZooKey("ssl.quorum.trustStore.password", Outcome.NO_EFFECT, _PEERS, is_secret=True),
    *_without_effect(
        "a single member is its own quorum; with several members these keys prevent startup", "group.N weight.N"
    ),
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
        "all sessions are global and survive a server restart",
        "localSessionsEnabled localSessionsUpgradingEnabled",
        kind=Kind.BOOL,
    ),
)

_STORAGE_KEYS: Final = (
    *_without_effect("the write-ahead log is always in dataDir", "dataLogDir"),
    *_without_effect(_STORE, "autopurge.snapRetainCount autopurge.purgeInterval", kind=Kind.INT),
    *_without_effect(
        _STORE,
        "preAllocSize snapCount commitLogCount snapSizeLimitInKb txnLogSizeLimitInKb snapshotSizeFactor",
        "minSnapshotIntervalInSeconds snapshot.compression.method snapshot.trust.empty digest.enabled",
        "serializeLastProcessedZxid.enabled closeSessionTxn.enabled",
    ),
    *_without_effect("sync durations are in the metrics, not in the log", "fsync.warningthresholdms"),
    *_without_effect(_SYNCED, "forceSync"),
    *_without_effect(_GROUPS, "flushDelay maxWriteQueuePollTime maxBatchSize"),
)

_PROCESS_KEYS: Final = (
    ZooKey(
        "serverCnxnFactory",
        Outcome.NO_EFFECT,
        "there is only one connection implementation",
        Kind.CHOICE,
        choices=_FACTORIES,
    ),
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
    *_without_effect("stored records have no size limit besides that of a request", "jute.maxbuffer.extrasize"),
    *_without_effect("the AdminServer speaks HTTP/1.1", "admin.httpVersion"),
    *_without_effect(_NO_SNAPSHOTS, "admin.rateLimiterIntervalInMS", kind=Kind.INT),
    *_without_effect(_NO_SNAPSHOTS, "admin.snapshot.enabled admin.restore.enabled", kind=Kind.TRUE),
    *_without_effect(_NO_JVM, "jvm.pause.monitor", kind=Kind.BOOL),
    *_without_effect(
        _NO_JVM, "jvm.pause.info-threshold.ms jvm.pause.warn-threshold.ms jvm.pause.sleep.time.ms", kind=Kind.LONG
    ),
    *_without_effect(
        "metrics are computed when they are scraped",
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
    *_without_effect("the server cannot read data of ZooKeeper 3.5.3", "emulate353TTLNodes"),
    *_without_effect("ACLs are checked once, when the server executes a request", "enableEagerACLCheck"),
    *_without_effect(
        "the X-Forwarded-For header is never used to identify a client", "IPAuthenticationProvider.usexforwardedfor"
    ),
    *_without_effect("there is no audit log", "audit.impl.class"),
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
        "these keys restrict the JVM's TLS; they prevent startup if a port uses TLS", *JVM_TLS_KEYS, restricts=True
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
        "Java's security policies are not supported; remove the key",
        "java.security.manager",
        unless=("allow", "disallow"),
    ),
    *_refused(_WITHOUT_HTTPS, "admin.forceHttps admin.needClientAuth", unless=("false",)),
    *_refused(
        "this authentication provider is not supported; only digest, ip, x509, sasl and ensemble are; remove the key",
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
    *_without_effect(
        "the server makes no outgoing connections with these settings", "ssl.hostnameVerification", kind=Kind.TRUE
    ),
)

_BARE_PREFIXES: Final = ("com.sun.", "java.", "jdk.", "jute.")
"""Prefixes of the system properties that ZooKeeper or the JVM reads without `zookeeper.` in front."""

UNUSED_KEYS: Final = tuple(
    replace(key, is_bare=key.name.startswith(_BARE_PREFIXES))
    for key in (*_TLS_KEYS, *_ENSEMBLE_KEYS, *_STORAGE_KEYS, *_PROCESS_KEYS, *_IGNORED_KEYS, *_REFUSED_KEYS)
)
