"""Declares every setting once: its flag, zoo.cfg key, default, bounds and help text.

`Config`, `--help`, the `ZKBRIDGE_` variables, `zkbridge config check` and docs/settings.md derive from this table.
To add a setting:

1. Declare it below, in the section that fits.
2. Give `Config` (in `config.model`) the field `name: int = from_setting(settings.NAME)`. The loader fills it.
3. Run `python -m zkbridge.config.settings_page > docs/settings.md`.

Sources: ZooKeeper 3.9's administrator's guide, QuorumPeerConfig.parseProperties, and the ZooKeeper classes that read
`zookeeper.*` system properties.
"""

from typing import Final

from zkbridge.config.table.key import Kind
from zkbridge.config.table.setting import INT32_MAX, Choice, Number, Section, Switch, Text, by_section
from zkbridge.jute.frames import FRAME_BYTES_MAX_DEFAULT
from zkbridge.keyspace.keys import PREFIX_DEFAULT
from zkbridge.sessions.credentials import DIGEST_ALGORITHM_DEFAULT, DIGEST_ALGORITHMS
from zkbridge.sessions.ids import SERVER_ID_MAX
from zkbridge.sessions.table import SESSION_TIMEOUT_MAX_TICKS, SESSION_TIMEOUT_MIN_TICKS

CLIENT_HOST_DEFAULT: Final = "127.0.0.1"
CLIENT_PORT_DEFAULT: Final = 2181
TLS_PROTOCOLS: Final = ("TLSv1.2", "TLSv1.3")
PROMETHEUS_PROVIDER: Final = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"
_METRICS_PROVIDERS: Final = (
    "org.apache.zookeeper.metrics.impl.DefaultMetricsProvider",
    "org.apache.zookeeper.metrics.impl.NullMetricsProvider",
    PROMETHEUS_PROVIDER,
)
_STORE_TYPES: Final = ("pem", "pkcs12", "jks")
_PORT_MAX: Final = 65535
_ALL_INTERFACES: Final = "all interfaces"

# fmt: off
_COMMON = Section("Common")
DATA_DIR = Text(
    "Directory for all of the server's data; created if missing.",
    flag="--data-dir DIR", key="dataDir", default_text="~/.local/state/zkbridge", file_default_text="required")
CLIENT_PORT = Number(
    "Port for ZooKeeper clients. 0 selects a free port, or no plaintext port if secureClientPort is set.",
    key="clientPort", kind=Kind.INT, default=-1, default_text="the port in the server.N line", most=_PORT_MAX)
CLIENT_PORT_ADDRESS = Text(
    "Address on which clientPort listens.",
    key="clientPortAddress", default_text=CLIENT_HOST_DEFAULT, file_default_text=_ALL_INTERFACES, restricts=True)
CLIENT_ADDR = Text(
    "Address on which to serve ZooKeeper clients.",
    flag="--client-addr HOST:PORT", overrides=CLIENT_PORT,
    default_text=f"{CLIENT_HOST_DEFAULT}:{CLIENT_PORT_DEFAULT}", file_default_text="clientPort or the server.N line")
ETCD_ADDR = Text(
    "Address on which to serve the store through etcd's API. ZooKeeper has no such key.",
    flag="--etcd-addr HOST:PORT", key="etcdAddress", default_text="off", grants=True)
CONFIG = Text(
    "ZooKeeper configuration file (zoo.cfg) to read.",
    flag="--config FILE")
LOG_LEVEL = Choice(
    "Lowest level that is logged.",
    flag="--log-level LEVEL", default="info", choices=("debug", "info", "warning", "error"))

_SESSIONS = Section("Sessions and connections")
TICK_TIME = Number(
    "Length of a tick in milliseconds. Sessions expire on tick boundaries.",
    flag="--tick-time MS", key="tickTime", kind=Kind.INT, default=2000, file_default=3000, least=1)
MIN_SESSION_TIMEOUT = Number(
    "Shortest session timeout that a client can negotiate, in milliseconds.",
    flag="--min-session-timeout MS", key="minSessionTimeout", kind=Kind.INT,
    default=-1, default_text=f"{SESSION_TIMEOUT_MIN_TICKS} ticks", least=-1, is_clamped=True)
MAX_SESSION_TIMEOUT = Number(
    "Longest session timeout that a client can negotiate, in milliseconds.",
    flag="--max-session-timeout MS", key="maxSessionTimeout", kind=Kind.INT,
    default=-1, default_text=f"{SESSION_TIMEOUT_MAX_TICKS} ticks", least=-2, is_clamped=True)
MAX_CLIENT_CNXNS = Number(
    "Maximum number of connections from one IP address; 0 means no limit.",
    flag="--max-client-cnxns N", key="maxClientCnxns", kind=Kind.INT,
    default=0, file_default=60, is_clamped=True, restricts=True)
MAX_CNXNS = Number(
    "Maximum number of client connections in total; 0 means no limit.",
    flag="--max-cnxns N", key="maxCnxns", default=0, is_clamped=True, restricts=True)
LISTEN_BACKLOG = Number(
    "Maximum number of connections that wait to be accepted.",
    key="clientPortListenBacklog", kind=Kind.INT,
    default=-1, default_text="the system's limit", least=-1, is_clamped=True)
TCP_KEEP_ALIVE = Switch(
    "Enable TCP keep-alive on client connections.",
    key="clientTcpKeepAlive")
SESSIONLESS_TIMEOUT = Number(
    "Milliseconds after which a connection without a session is closed.",
    key="nio.sessionlessCnxnTimeout", default=10_000, least=1, is_clamped=True)
PREFER_IPV4 = Switch(
    "Restrict ports that listen on all interfaces to IPv4.",
    key="java.net.preferIPv4Stack", restricts=True, is_bare=True)

_TLS = Section("TLS for clients")
SECURE_CLIENT_PORT = Number(
    "Port for clients that use TLS. It may be the only client port.",
    key="secureClientPort", kind=Kind.INT, default=-1, default_text="off", most=_PORT_MAX, restricts=True)
SECURE_CLIENT_PORT_ADDRESS = Text(
    "Address on which secureClientPort listens.",
    key="secureClientPortAddress", default_text=_ALL_INTERFACES, restricts=True)
SECURE_CLIENT_ADDR = Text(
    "Address on which to serve ZooKeeper clients over TLS.",
    flag="--secure-client-addr HOST:PORT", overrides=SECURE_CLIENT_PORT, default_text="off")
PORT_UNIFICATION = Switch(
    "Accept both plaintext and TLS connections on clientPort.",
    key="client.portUnification", grants=True)
KEY_STORE = Text(
    "PEM or PKCS12 file with the server's private key and certificate chain. Required for TLS.",
    flag="--key-store FILE", key="ssl.keyStore.location")
KEY_STORE_PASSWORD = Text(
    "Password of the key store. Prefer the variable to the flag.",
    flag="--key-store-password TEXT", key="ssl.keyStore.password", is_secret=True)
KEY_STORE_PASSWORD_PATH = Text(
    "File with the password of the key store. Overrides ssl.keyStore.password.",
    key="ssl.keyStore.passwordPath")
KEY_STORE_TYPE = Choice(
    "Type of the key store. The file's content overrides it, because keytool writes PKCS12 into .jks files.",
    key="ssl.keyStore.type", kind=Kind.WORD, default="", default_text="detected", choices=_STORE_TYPES)
TRUST_STORE = Text(
    "PEM or PKCS12 file with the CA certificates that verify clients.",
    flag="--trust-store FILE", key="ssl.trustStore.location", restricts=True)
TRUST_STORE_PASSWORD = Text(
    "Password of the trust store. Prefer the variable to the flag.",
    flag="--trust-store-password TEXT", key="ssl.trustStore.password", is_secret=True)
TRUST_STORE_PASSWORD_PATH = Text(
    "File with the password of the trust store. Overrides ssl.trustStore.password.",
    key="ssl.trustStore.passwordPath")
TRUST_STORE_TYPE = Choice(
    "Type of the trust store. The file's content overrides it.",
    key="ssl.trustStore.type", kind=Kind.WORD, default="", default_text="detected", choices=_STORE_TYPES)
CLIENT_AUTH = Choice(
    "Whether a client certificate is required, optional or not requested.",
    flag="--client-auth MODE", key="ssl.clientAuth", kind=Kind.WORD,
    default="need", choices=("need", "want", "none"), restricts=True)
TLS_PROTOCOL = Text(
    "TLS version to accept if ssl.enabledProtocols is not set.",
    key="ssl.protocol", default_text=" and ".join(TLS_PROTOCOLS), restricts=True)
TLS_ENABLED_PROTOCOLS = Text(
    f"Comma-separated TLS versions to accept, out of {' and '.join(TLS_PROTOCOLS)}.",
    key="ssl.enabledProtocols", restricts=True)
CIPHER_SUITES = Text(
    "Comma-separated cipher suites, by their Java names. Any TLS 1.3 suite enables all three, with a warning.",
    key="ssl.ciphersuites", default_text="chosen by OpenSSL", restricts=True)
HANDSHAKE_TIMEOUT = Number(
    "Milliseconds that a client may take to send its first byte, and to complete the TLS handshake.",
    key="ssl.handshakeDetectionTimeoutMillis", default=5000, is_clamped=True)
HANDSHAKES_MAX = Number(
    "Maximum number of unfinished TLS handshakes; 0 selects the default.",
    key="netty.server.outstandingHandshake.limit", default=4096, is_clamped=True)
CERT_RELOAD = Switch(
    "Reload the key store and the trust store when they change.",
    key="client.certReload")
X509_SUPER_USER = Text(
    "Certificate subject of the super user.",
    key="X509AuthenticationProvider.superUser", grants=True)

_REQUESTS = Section("Requests")
OUTSTANDING_LIMIT = Number(
    "Number of writes in flight to the store at which the server stops reading from clients.",
    flag="--outstanding-limit N", key="globalOutstandingLimit", default=1000, least=1, is_clamped=True)
JUTE_MAXBUFFER = Number(
    "Maximum size of a request in bytes.",
    flag="--jute-maxbuffer BYTES", key="jute.maxbuffer", default=FRAME_BYTES_MAX_DEFAULT, least=1024, is_bare=True)
EXTENDED_TYPES = Switch(
    "Allow TTL znodes.",
    flag="--extended-types", key="extendedTypesEnabled", kind=Kind.TRUE_OR_YES)
CONTAINER_CHECK_INTERVAL = Number(
    "Milliseconds between two scans for empty containers and expired TTL znodes.",
    flag="--container-check-interval MS", key="znode.container.checkIntervalMs", default=60_000, least=1, is_bare=True)
CONTAINER_MAX_PER_MINUTE = Number(
    "Maximum number of containers and TTL znodes that the server deletes in a minute.",
    key="znode.container.maxPerMinute", default=10_000, least=1, is_bare=True)
CONTAINER_MAX_NEVER_USED = Number(
    "Milliseconds after which a container that never had a child is deleted; 0 means never.",
    key="znode.container.maxNeverUsedIntervalMs", default=0, is_bare=True)

_ACCESS = Section("Access")
JAAS_CONFIG = Text(
    "JAAS file with the SASL users and their passwords.",
    flag="--jaas-config FILE", key="java.security.auth.login.config", restricts=True, is_bare=True)
JAAS_SECTION = Text(
    "Section of the JAAS file that lists the users.",
    key="sasl.serverconfig", default="Server", restricts=True)
SASL_SUPER_PASSWORD = Text(
    "Password of the SASL user `super`. Overrides the one in the JAAS file.",
    key="SASLAuthenticationProvider.superPassword", is_secret=True, grants=True)
SASL_SUPER_USER = Text(
    "SASL user who bypasses all ACLs.",
    key="superUser", grants=True)
SASL_MORE_SUPER_USERS = Text(
    "Further SASL users who bypass all ACLs.",
    key="superUser.N", grants=True)
ANY_SASL_USER = Text(
    "SASL user whose permissions in an ACL apply to every SASL user.",
    key="letAnySaslUserDoX", grants=True)
ALLOW_SASL_FAILED_CLIENTS = Switch(
    "Keep a client connected, without a SASL identity, after its SASL authentication fails.",
    key="allowSaslFailedClients", grants=True)
REQUIRE_SASL = Switch(
    "Disconnect clients that do not authenticate with SASL. Overrides enforce.auth.enabled and its schemes.",
    key="sessionRequireClientSASLAuth", restricts=True)
ENFORCE_AUTH = Switch(
    "Disconnect clients that have no identity in one of enforce.auth.schemes.",
    key="enforce.auth.enabled", restricts=True)
ENFORCE_AUTH_SCHEMES = Text(
    "Comma-separated schemes for enforce.auth.enabled, out of `digest`, `ip`, `x509` and `sasl`.",
    key="enforce.auth.schemes", restricts=True)
SUPER_DIGEST = Text(
    "Digest identity of the super user, who bypasses all ACLs.",
    flag="--super-digest USER:HASH", key="DigestAuthenticationProvider.superDigest", is_secret=True, grants=True)
DIGEST_ENABLED = Switch(
    "Enable the authentication scheme `digest`.",
    key="DigestAuthenticationProvider.enabled", kind=Kind.TRUE_OR_YES, default=True, restricts=True)
DIGEST_ALGORITHM = Choice(
    "Hash algorithm of the scheme `digest`. The digests in ACLs must use it.",
    key="DigestAuthenticationProvider.digestAlg", default=DIGEST_ALGORITHM_DEFAULT, choices=tuple(DIGEST_ALGORITHMS))
ENSEMBLE_AUTH_NAME = Text(
    "Comma-separated names of this ensemble. A client that expects another name is disconnected. Requires an "
    "authProvider.N line with the EnsembleAuthenticationProvider.",
    key="ensembleAuthName", default_text="any name", restricts=True)
SKIP_ACL = Switch(
    "Disable all ACL checks.",
    flag="--skip-acl", key="skipACL", kind=Kind.YES, grants=True)
ENFORCE_QUOTA = Switch(
    "Reject writes that exceed a hard quota, instead of only logging them.",
    flag="--enforce-quota", key="enforceQuota")
FOUR_LETTER_WORDS = Text(
    "Comma-separated four-letter words to answer, or * for all. The word srvr is always answered.",
    flag="--four-letter-words LIST", key="4lw.commands.whitelist", default="*", file_default="srvr", restricts=True)

_MONITORING = Section("Monitoring")
ADMIN_ENABLED = Text(
    "Enable the AdminServer. As in ZooKeeper, only the value `false` disables it.",
    key="admin.enableServer", default_text="off, unless its address or port is set", restricts=True)
ADMIN_ADDRESS = Text(
    "Address on which the AdminServer listens. Setting it enables the AdminServer.",
    key="admin.serverAddress", default_text=_ALL_INTERFACES, restricts=True)
ADMIN_PORT = Number(
    "Port of the AdminServer. Setting it enables the AdminServer.",
    key="admin.serverPort", default=8080, most=_PORT_MAX)
ADMIN_ADDR = Text(
    "Address on which to serve ZooKeeper's admin commands over HTTP (the AdminServer).",
    flag="--admin-addr HOST:PORT", overrides=ADMIN_PORT, default_text="off")
ADMIN_COMMAND_URL = Text(
    "URL path under which the AdminServer serves its commands.",
    key="admin.commandURL", default="/commands")
ADMIN_IDLE_TIMEOUT = Number(
    "Milliseconds after which the AdminServer closes an idle connection.",
    key="admin.idleTimeout", default=30_000)
METRICS_PROVIDER = Choice(
    "Metrics provider. Only the Prometheus provider opens a port, which serves /metrics.",
    key="metricsProvider.className", kind=Kind.CHOICE,
    default="", default_text="no metrics port", choices=_METRICS_PROVIDERS, is_lenient=True)
METRICS_HOST = Text(
    "Address on which the metrics port listens.",
    key="metricsProvider.httpHost", default_text=_ALL_INTERFACES, restricts=True)
METRICS_PORT = Number(
    "Port that serves /metrics.",
    key="metricsProvider.httpPort", kind=Kind.INT, default=7000, most=_PORT_MAX, is_lenient=True)
METRICS_ADDR = Text(
    "Address on which to serve Prometheus metrics.",
    flag="--metrics-addr HOST:PORT", overrides=METRICS_PORT, default_text="off")
EXPORT_JVM_INFO = Switch(
    "Export the metrics of the process as well as those of the server.",
    key="metricsProvider.exportJvmInfo", default=True)

_ENSEMBLE = Section("Ensemble")
SERVER_LINE = Text(
    "An ensemble member: `host:quorum port:election port[:observer][;[address:]client port]`. The file myid selects "
    "this server's line. Members connect to each other's quorum port; the election port is not opened.",
    key="server.N")
STANDALONE_ENABLED = Switch(
    "Run standalone if there is one server.N line. If disabled, that server leads an ensemble that others can join.",
    key="standaloneEnabled", kind=Kind.BOOL, default=True, is_lenient=True)
INIT_LIMIT = Number(
    "Required in an ensemble, as in ZooKeeper. The command `conf` reports it.",
    key="initLimit", kind=Kind.INT, default=0, default_text="none", least=-INT32_MAX, is_lenient=True)
SYNC_LIMIT = Number(
    "Required in an ensemble, as in ZooKeeper. The command `conf` reports it.",
    key="syncLimit", kind=Kind.INT, default=0, default_text="none", least=-INT32_MAX, is_lenient=True)
QUORUM_LISTEN_ON_ALL_IPS = Switch(
    "Listen for other members on all interfaces.",
    key="quorumListenOnAllIPs", kind=Kind.BOOL, is_lenient=True)
MULTI_ADDRESS = Switch(
    "Allow several addresses in a server.N line.",
    key="multiAddress.enabled", kind=Kind.BOOL, is_lenient=True)
RECONFIG_ENABLED = Switch(
    "Allow `reconfig` to add and remove members. A standalone server always rejects it.",
    key="reconfigEnabled", kind=Kind.BOOL, grants=True)
CONFIG_VERSION = Text(
    "Version that /zookeeper/config shows until the first `reconfig`, in hexadecimal.",
    key="version", default_text="0")
DYNAMIC_CONFIG_FILE = Text(
    "File with the server.N lines. The server reads it and never rewrites it.",
    key="dynamicConfigFile")
READ_ONLY_MODE = Switch(
    "Serve read-only clients while this server cannot reach a quorum.",
    flag="--read-only-mode", key="readonlymode.enabled", is_bare=True)
NAME = Text(
    "Name of this member in --initial-cluster.",
    flag="--name NAME", default="default")
INITIAL_CLUSTER = Text(
    "All initial members of a new ensemble, as NAME=PEER_URL,...",
    flag="--initial-cluster LIST", default_text="this member only")
INITIAL_CLUSTER_STATE = Choice(
    "Whether this member bootstraps an ensemble or has been added to a running one.",
    flag="--initial-cluster-state STATE", default="new", choices=("new", "existing"))
INITIAL_CLUSTER_TOKEN = Text(
    "Token that distinguishes ensembles with the same peer URLs.",
    flag="--initial-cluster-token TEXT", default="etcd-cluster")
ADVERTISE_PEER_URLS = Text(
    "URLs at which the other members reach this member.",
    flag="--initial-advertise-peer-urls LIST", default_text="its URLs in --initial-cluster")
LISTEN_PEER_URLS = Text(
    "URLs on which this member listens for the other members.",
    flag="--listen-peer-urls LIST", default_text="the advertised URLs")
FORCE_NEW_CLUSTER = Switch(
    "Restart as the only member, with all local data. Use it once, after the quorum is permanently lost.",
    flag="--force-new-cluster")
CORRUPT_CHECK_TIME = Number(
    "Seconds between the leader's comparisons of all members' data; 0 means never.",
    flag="--corrupt-check-time SECONDS", default=0)
HEARTBEAT_INTERVAL = Number(
    "Milliseconds between the leader's heartbeats.",
    flag="--heartbeat-interval MS", default=100, least=1)
ELECTION_TIMEOUT = Number(
    "Milliseconds without a heartbeat after which a follower starts an election.",
    flag="--election-timeout MS", default=1000, least=1)

_PEER_TLS = Section("TLS between members")
SSL_QUORUM = Switch(
    "Require TLS between members. An ensemble then needs the --peer- flags with a trusted CA, all in PEM.",
    key="sslQuorum", kind=Kind.BOOL, restricts=True)
QUORUM_SASL = Switch(
    "Require SASL between members. An ensemble refuses to start with it; use certificates instead.",
    key="quorum.auth.enableSasl", kind=Kind.BOOL, restricts=True)
PEER_CERT_FILE = Text(
    "This member's certificate, for https peer URLs.",
    flag="--peer-cert-file FILE")
PEER_KEY_FILE = Text(
    "Private key for --peer-cert-file.",
    flag="--peer-key-file FILE")
PEER_TRUSTED_CA_FILE = Text(
    "CA certificates that verify the other members.",
    flag="--peer-trusted-ca-file FILE")
PEER_CLIENT_CERT_AUTH = Switch(
    "Require a certificate from members that connect.",
    flag="--peer-client-cert-auth")
PEER_CERT_ALLOWED_CN = Text(
    "Common names of which a member's certificate must have one.",
    flag="--peer-cert-allowed-cn LIST", default_text="any")
PEER_CERT_ALLOWED_HOSTNAME = Text(
    "Host names of which a member's certificate must be valid for one.",
    flag="--peer-cert-allowed-hostname LIST", default_text="any")
PEER_CRL_FILE = Text(
    "Revocation list for the members' certificates.",
    flag="--peer-crl-file FILE")
PEER_AUTO_TLS = Switch(
    "Encrypt traffic between members with a generated, self-signed certificate.",
    flag="--peer-auto-tls")

_EXTERNAL = Section("External etcd")
ETCD_ENDPOINTS = Text(
    "Keep the tree in the etcd cluster with these endpoints, as HOST:PORT,...",
    flag="--etcd-endpoints LIST", default_text="the embedded store")
ETCD_USER = Text(
    "User name with which to log in to the etcd cluster.",
    flag="--etcd-user NAME")
ETCD_PASSWORD = Text(
    "Password of --etcd-user. Prefer the variable to the flag.",
    flag="--etcd-password TEXT", is_secret=True)
ETCD_CACERT = Text(
    "CA certificates that verify the etcd cluster. Enables TLS.",
    flag="--etcd-cacert FILE", default_text="the system's CA certificates")
ETCD_CERT = Text(
    "Client certificate to present to the etcd cluster.",
    flag="--etcd-cert FILE")
ETCD_KEY = Text(
    "Private key for --etcd-cert.",
    flag="--etcd-key FILE")
ETCD_MERGE = Switch(
    "Merge concurrent, independent writes into one etcd transaction. They then share a zxid.",
    flag="--etcd-merge", default=True)
# These two have etcd's defaults.
ETCD_MAX_TXN_OPS = Number(
    "Value of the etcd cluster's --max-txn-ops.",
    flag="--etcd-max-txn-ops N", default=128, least=16)
ETCD_MAX_REQUEST_BYTES = Number(
    "Value of the etcd cluster's --max-request-bytes.",
    flag="--etcd-max-request-bytes BYTES", default=1_572_864, least=65_536)

_STORE = Section("Store")
PREFIX = Text(
    "Prefix of the tree's keys in the store. It must end with a slash.",
    flag="--prefix PREFIX", default=PREFIX_DEFAULT.decode())
COMPACTION_RETENTION = Number(
    "Seconds for which the store keeps old revisions.",
    flag="--compaction-retention SECONDS", default=3600, least=1)
# The store reserves the current segment and a spare, and a third may await deletion.
WAL_SEGMENT_BYTES = Number(
    "Size of a write-ahead log segment. The server reduces it on a small volume.",
    flag="--wal-segment-bytes BYTES", default=64 << 20, least=1 << 20, most=1 << 30)
MAX_RESPONSE_BYTES = Number(
    "Maximum size of a response on --etcd-addr.",
    flag="--max-response-bytes BYTES", default=256 << 20, least=1 << 20)
SERVER_ID = Number(
    "Top byte of the session ids that this server assigns.",
    flag="--server-id N", default=1, file_default_text="myid, in an ensemble", least=1, most=SERVER_ID_MAX)
DATADIR_AUTOCREATE = Switch(
    "Create the data directory if it is missing. If disabled, a missing directory is an error.",
    key="datadir.autocreate", kind=Kind.TRUE_OR_YES, default=True)
DB_AUTOCREATE = Switch(
    "Create an empty store if there is none. If disabled, that requires a file `initialize` in the data directory.",
    key="db.autocreate", kind=Kind.TRUE_OR_YES, default=True)
# fmt: on

SECTIONS: Final = by_section(list(globals().values()))
"""All settings of this module, grouped by the heading under which `--help` and docs/settings.md list them."""
SETTINGS: Final = tuple(setting for section in SECTIONS.values() for setting in section)
