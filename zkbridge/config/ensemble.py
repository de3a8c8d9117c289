"""The flags of an ensemble, which are etcd's own: each process of an ensemble is a member of an etcd cluster."""

from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.config.sources import Sources


def ensemble_settings(sources: Sources) -> EnsembleSettings | None:
    """None: no flag says anything of other members."""
    cluster = sources.text("initial_cluster", None, "")
    listened = sources.text("listen_peer_urls", None, "")
    if not cluster and not listened:
        return None
    if sources.text("etcd_endpoints", None, ""):
        sources.errors.append("--initial-cluster and --etcd-endpoints: the tree is either in an ensemble or in an etcd")
    advertised = sources.text("initial_advertise_peer_urls", None, "")
    name = sources.text("name", None, "default")
    own = ",".join(part.partition("=")[2] for part in cluster.split(",") if part.partition("=")[0] == name)
    advertised, listened = advertised or own or listened, listened or advertised or own
    return settings_of(sources, name, cluster, _parts(advertised), _parts(listened))


def settings_of(
    sources: Sources,
    name: str,
    cluster: str,
    advertised: tuple[str, ...],
    listened: tuple[str, ...],
    learners: frozenset[str] = frozenset(),
) -> EnsembleSettings:
    """Who the members are comes from the caller, everything else from the flags."""
    return EnsembleSettings(
        name=name,
        initial_cluster=cluster,
        initial_cluster_state=sources.choice("initial_cluster_state", None, "new", ("new", "existing")),
        initial_cluster_token=sources.text("initial_cluster_token", None, "etcd-cluster"),
        initial_advertise_peer_urls=advertised,
        listen_peer_urls=listened,
        heartbeat_interval_ms=sources.number("heartbeat_interval", None, 100, least=1),
        election_timeout_ms=sources.number("election_timeout", None, 1000, least=1),
        learners=learners,
        peer_cert_file=sources.text("peer_cert_file", None, ""),
        peer_key_file=sources.text("peer_key_file", None, ""),
        peer_trusted_ca_file=sources.text("peer_trusted_ca_file", None, ""),
        peer_client_cert_auth=sources.boolean("peer_client_cert_auth", None, False),
        peer_cert_allowed_cns=_parts(sources.text("peer_cert_allowed_cn", None, "")),
        peer_cert_allowed_hostnames=_parts(sources.text("peer_cert_allowed_hostname", None, "")),
        peer_crl_file=sources.text("peer_crl_file", None, ""),
        peer_auto_tls=sources.boolean("peer_auto_tls", None, False),
        force_new_cluster=sources.boolean("force_new_cluster", None, False),
        corrupt_check_time_s=sources.number("corrupt_check_time", None, 0, least=0),
    )


def _parts(text: str) -> tuple[str, ...]:
    return tuple(part.strip() for part in text.split(",") if part.strip())
