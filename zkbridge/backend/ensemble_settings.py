"""What a process knows of its ensemble at its start."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class EnsembleSettings:
    """As etcd's flags say it: URLs with commas between them, `name=url,...` for the cluster."""

    name: str
    initial_cluster: str
    initial_cluster_state: str
    initial_cluster_token: str
    initial_advertise_peer_urls: tuple[str, ...]
    listen_peer_urls: tuple[str, ...]
    heartbeat_interval_ms: int
    election_timeout_ms: int
    learners: frozenset[str] = frozenset()
    """Names of founders that have no vote."""
    client_url: str = ""
    """Where clients of ZooKeeper find this server. The others know by it that it has served before."""
    has_roster: bool = False
    """The members come from `server.N` lines: they are known by name, and nobody says whether the cluster is new."""
    is_own_url_guessed: bool = False
    """This server's own line has a wildcard for its host."""
    peer_cert_file: str = ""
    peer_key_file: str = ""
    peer_trusted_ca_file: str = ""
    peer_client_cert_auth: bool = False
    peer_cert_allowed_cns: tuple[str, ...] = ()
    peer_cert_allowed_hostnames: tuple[str, ...] = ()
    peer_crl_file: str = ""
    peer_auto_tls: bool = False
    force_new_cluster: bool = False
    """This member goes on alone, with all that it has."""
    corrupt_check_time_s: int = 0
