"""The settings with which a server of an ensemble starts its embedded Raft member."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class EnsembleSettings:
    """A Raft member's name, peers, timing and peer TLS.

    Most fields mirror etcd's flags of the same name. For example, `initial_cluster` has the form `name=url,...`.
    """

    name: str
    initial_cluster: str
    initial_cluster_state: str
    initial_cluster_token: str
    initial_advertise_peer_urls: tuple[str, ...]
    listen_peer_urls: tuple[str, ...]
    heartbeat_interval_ms: int
    election_timeout_ms: int
    learners: frozenset[str] = frozenset()
    """The names of the initial members that do not vote."""
    client_url: str = ""
    """This server's address for ZooKeeper clients.

    The server publishes the address in the Raft member list. Other servers treat a published address as proof that this
    server has started.
    """
    has_roster: bool = False
    """True if the members are configured by ZooKeeper's `server.N` lines rather than by etcd-style flags.

    There is then no `--initial-cluster-state`, so a new server detects by itself whether to form a cluster or join one.
    """
    is_own_url_guessed: bool = False
    """True if this server's own `server.N` line has a wildcard address, so its peer URL is a guess."""
    peer_cert_file: str = ""
    peer_key_file: str = ""
    peer_trusted_ca_file: str = ""
    peer_client_cert_auth: bool = False
    peer_cert_allowed_cns: tuple[str, ...] = ()
    peer_cert_allowed_hostnames: tuple[str, ...] = ()
    peer_crl_file: str = ""
    peer_auto_tls: bool = False
    force_new_cluster: bool = False
    """If True, removes all other members from the cluster at startup and keeps the data, like etcd's flag."""
    corrupt_check_time_s: int = 0
