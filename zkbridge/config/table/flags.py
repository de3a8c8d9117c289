"""The settings of the command line as one table; `zkbridge serve` and docs/settings.md are made of it."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from etcdcore.masking import Masker
from etcdcore.spelling import closest, did_you_mean
from zkbridge.sessions.ids import SERVER_ID_MAX

ENVIRONMENT_PREFIX: Final = "ZKBRIDGE_"
JAAS_KEY: Final = "java.security.auth.login.config"
LOG_LEVELS: Final = ("debug", "info", "warning", "error")


@dataclass(frozen=True, slots=True)
class Flag:
    """One setting. `name` without dashes in front; the variable is ZKBRIDGE_<NAME>.

    `zoo_keys`: the keys of a zoo.cfg that say the same. `default`: in words; `file_default`: what it is if
    there is a file without the key, where that differs. `is_secret`: the value is never shown.
    """

    name: str
    metavar: str
    meaning: str
    default: str
    zoo_keys: tuple[str, ...] = ()
    file_default: str = ""
    is_switch: bool = False
    is_secret: bool = False

    @property
    def key(self) -> str:
        """The name as Python and the environment want it."""
        return self.name.replace("-", "_")

    @property
    def variable(self) -> str:
        """The environment variable."""
        return ENVIRONMENT_PREFIX + self.key.upper()

    @property
    def help(self) -> str:
        """The line of `--help`: what it is, and in brackets the file's key and the default."""
        default = self.default + (f", with a file {self.file_default}" if self.file_default else "")
        source = "; ".join(part for part in (", ".join(self.zoo_keys), default) if part)
        return f"{self.meaning} [{source}]" if source else self.meaning


FLAGS: Final = (
    Flag("data-dir", "DIR", "Where everything is kept; created if missing.", "~/.local/state/zkbridge", ("dataDir",)),
    Flag("client-addr", "HOST:PORT", "Where clients connect.", "127.0.0.1:2181", ("clientPort", "server.N"), "there"),
    Flag("secure-client-addr", "HOST:PORT", "Where clients connect with TLS.", "nowhere", ("secureClientPort",)),
    Flag("etcd-addr", "HOST:PORT", "Serve the store under the znodes as etcd's API.", "nowhere", ("etcdAddress",)),
    Flag("config", "FILE", "A zoo.cfg; ZooKeeper's keys keep their meaning.", ""),
    Flag("log-level", "LEVEL", f"One of {', '.join(LOG_LEVELS)}.", "info"),
    Flag("prefix", "PREFIX", "Prefix of the tree's keys in the store.", "/zk/"),
    Flag("server-id", "N", f"Top byte of the session ids given out here, 1 to {SERVER_ID_MAX}.", "1"),
    Flag("tick-time", "MS", "The base unit of time.", "2000", ("tickTime",), "3000"),
    Flag("min-session-timeout", "MS", "Least session timeout.", "2 ticks", ("minSessionTimeout",)),
    Flag("max-session-timeout", "MS", "Greatest session timeout.", "20 ticks", ("maxSessionTimeout",)),
    Flag("max-client-cnxns", "N", "Connections from one address, 0 for no limit.", "0", ("maxClientCnxns",), "60"),
    Flag("max-cnxns", "N", "Connections in all, 0 for no limit.", "0", ("maxCnxns",)),
    Flag("four-letter-words", "LIST", "Allowed words or *; srvr always is.", "*", ("4lw.commands.whitelist",), "srvr"),
    Flag("outstanding-limit", "N", "Requests in process before sockets wait.", "1000", ("globalOutstandingLimit",)),
    Flag("jute-maxbuffer", "BYTES", "Greatest request frame.", "0xfffff", ("jute.maxbuffer",)),
    Flag("extended-types", "", "Allow TTL nodes.", "no", ("extendedTypesEnabled",), is_switch=True),
    Flag(
        "container-check-interval",
        "MS",
        "How often containers and TTL nodes are reaped.",
        "60000",
        ("znode.container.checkIntervalMs",),
    ),
    Flag(
        "super-digest",
        "USER:HASH",
        "Digest of the super user.",
        "",
        ("DigestAuthenticationProvider.superDigest",),
        is_secret=True,
    ),
    Flag("key-store", "FILE", "Certificate and key for TLS, PEM or PKCS12.", "", ("ssl.keyStore.location",)),
    Flag(
        "key-store-password",
        "TEXT",
        "Its password; better by the variable.",
        "",
        ("ssl.keyStore.password",),
        is_secret=True,
    ),
    Flag("trust-store", "FILE", "Who signs clients' certificates.", "", ("ssl.trustStore.location",)),
    Flag(
        "trust-store-password",
        "TEXT",
        "Its password; better by the variable.",
        "",
        ("ssl.trustStore.password",),
        is_secret=True,
    ),
    Flag("client-auth", "WHETHER", "need, want or none: a client's certificate.", "need", ("ssl.clientAuth",)),
    Flag("jaas-config", "FILE", "SASL's users, as ZooKeeper's server has them.", "", (JAAS_KEY,)),
    Flag("skip-acl", "", "Check no ACL.", "no", ("skipACL",), is_switch=True),
    Flag("enforce-quota", "", "Refuse writes above a hard quota.", "no", ("enforceQuota",), is_switch=True),
    Flag("admin-addr", "HOST:PORT", "Serve ZooKeeper's admin commands over HTTP.", "nowhere", ("admin.serverPort",)),
    Flag("metrics-addr", "HOST:PORT", "Serve Prometheus metrics there.", "nowhere", ("metricsProvider.httpPort",)),
    Flag("etcd-endpoints", "LIST", "Keep the tree in this etcd cluster: HOST:PORT,...", "a store in this process"),
    Flag("etcd-user", "NAME", "Who the bridge is to that cluster.", ""),
    Flag("etcd-password", "TEXT", "Its password; better given by the variable.", "", is_secret=True),
    Flag("etcd-cacert", "FILE", "Who signs the cluster's certificates; turns TLS on.", "the system's authorities"),
    Flag("etcd-cert", "FILE", "The bridge's own certificate.", ""),
    Flag("etcd-key", "FILE", "The key of that certificate.", ""),
    Flag("etcd-merge", "", "Put unrelated writes of one moment into one revision.", "yes", is_switch=True),
    Flag("etcd-max-txn-ops", "N", "The cluster's --max-txn-ops.", "128"),
    Flag("etcd-max-request-bytes", "BYTES", "The cluster's --max-request-bytes.", "1572864"),
    Flag("name", "NAME", "This member's name in an ensemble.", "default"),
    Flag("initial-cluster", "LIST", "All members of a new ensemble: NAME=PEERURL,...", "this one alone"),
    Flag("initial-cluster-state", "STATE", "existing: this member was added to an ensemble that runs.", "new"),
    Flag("initial-cluster-token", "TEXT", "Tells ensembles with the same URLs apart.", "etcd-cluster"),
    Flag("initial-advertise-peer-urls", "LIST", "Where the others reach this one.", "as in --initial-cluster"),
    Flag("listen-peer-urls", "LIST", "Where this one listens for the others.", "as advertised"),
    Flag(
        "force-new-cluster",
        "",
        "Once, when the majority is lost for good: go on alone with all that is here.",
        "no",
        is_switch=True,
    ),
    Flag("corrupt-check-time", "SECONDS", "How often the leader compares all members' histories; 0: never.", "0"),
    Flag("heartbeat-interval", "MS", "Time between the leader's heartbeats.", "100"),
    Flag("election-timeout", "MS", "Without a heartbeat for so long the others elect.", "1000"),
    Flag("peer-cert-file", "FILE", "This member's certificate, for peer URLs with https.", ""),
    Flag("peer-key-file", "FILE", "The key of that certificate.", ""),
    Flag("peer-trusted-ca-file", "FILE", "Who signs the others' certificates.", ""),
    Flag("peer-client-cert-auth", "", "The others must show a certificate.", "no", is_switch=True),
    Flag("peer-cert-allowed-cn", "LIST", "Common names that the others' certificates may have.", "any"),
    Flag("peer-cert-allowed-hostname", "LIST", "Hosts for one of which the others' certificates must be.", "any"),
    Flag("peer-crl-file", "FILE", "Certificates of the others that are revoked.", ""),
    Flag("peer-auto-tls", "", "Encrypt with a certificate of its own making.", "no", is_switch=True),
    Flag(
        "read-only-mode",
        "",
        "Serve read-only clients while the majority is out of reach.",
        "no",
        ("readonlymode.enabled",),
        is_switch=True,
    ),
    Flag("compaction-retention", "SECONDS", "How long the store's history is kept.", "3600"),
    Flag("max-response-bytes", "BYTES", "The largest response on --etcd-addr.", "268435456"),
    Flag("wal-segment-bytes", "BYTES", "Size of a log file; reduced on a small volume.", "67108864"),
)
FLAG_BY_KEY: Final = {flag.key: flag for flag in FLAGS}
FLAG_MASKER: Final = Masker({flag.name: flag.is_secret for flag in FLAGS})
FLAG_BY_ZOO_KEY: Final = {key: flag for flag in FLAGS for key in flag.zoo_keys if key != "server.N"}
_NOT_FLAGS: Final = ("TEST_", "BUILD_", "IMAGE", "PORT", "SERVICE_")
"""Variables of the tests, the build and the compose files, and those that Kubernetes makes for a Service `zkbridge`."""


def unknown_variables(environment: Mapping[str, str]) -> list[str]:
    """A warning for each `ZKBRIDGE_` variable that belongs to no flag, with the one that was probably meant."""
    known = {flag.variable for flag in FLAGS}
    aliases = {key: flag.key.upper() for key, flag in FLAG_BY_ZOO_KEY.items()}
    warnings: list[str] = []
    for variable in sorted(environment.keys() - known):
        name = variable.upper().removeprefix(ENVIRONMENT_PREFIX)
        is_address = environment[variable].startswith("tcp://") or "_SERVICE_" in name or "_PORT_" in name
        if variable.upper().startswith(ENVIRONMENT_PREFIX) and not name.startswith(_NOT_FLAGS) and not is_address:
            hint = did_you_mean(closest(name, (flag.key.upper() for flag in FLAGS), aliases), ENVIRONMENT_PREFIX)
            warnings.append(f"{variable}: the bridge doesn't know this variable and ignores it{hint}")
    return warnings
