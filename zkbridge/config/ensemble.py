"""Reads the ensemble flags. They are etcd's flags, because each server embeds one member of an etcd cluster."""

from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.config.sources import Sources, comma_list
from zkbridge.config.table import settings


def ensemble_settings(sources: Sources) -> EnsembleSettings | None:
    """Returns the ensemble settings, or None if neither --initial-cluster nor --listen-peer-urls is set."""
    cluster = sources.text(settings.INITIAL_CLUSTER)
    listened = sources.text(settings.LISTEN_PEER_URLS)
    if not cluster and not listened:
        return None
    if sources.text(settings.ETCD_ENDPOINTS):
        sources.errors.append("--initial-cluster and --etcd-endpoints: the modes exclude each other; give one of them")
    advertised = sources.text(settings.ADVERTISE_PEER_URLS)
    name = sources.text(settings.NAME)
    own = ",".join(part.partition("=")[2] for part in cluster.split(",") if part.partition("=")[0] == name)
    advertised, listened = advertised or own or listened, listened or advertised or own
    return settings_of(sources, name, cluster, comma_list(advertised), comma_list(listened))


def settings_of(
    sources: Sources,
    name: str,
    cluster: str,
    advertised: tuple[str, ...],
    listened: tuple[str, ...],
    learners: frozenset[str] = frozenset(),
) -> EnsembleSettings:
    """Builds the cluster settings of the etcd member that is embedded in this server.

    `name`, `cluster`, `advertised` and `listened` are the values for etcd's --name, --initial-cluster,
    --initial-advertise-peer-urls and --listen-peer-urls. `learners` names the non-voting members. All other values come
    from `sources`.
    """
    return EnsembleSettings(
        name=name,
        initial_cluster=cluster,
        initial_cluster_state=sources.choice(settings.INITIAL_CLUSTER_STATE),
        initial_cluster_token=sources.text(settings.INITIAL_CLUSTER_TOKEN),
        initial_advertise_peer_urls=advertised,
        listen_peer_urls=listened,
        heartbeat_interval_ms=sources.number(settings.HEARTBEAT_INTERVAL),
        election_timeout_ms=sources.number(settings.ELECTION_TIMEOUT),
        learners=learners,
        peer_cert_file=sources.text(settings.PEER_CERT_FILE),
        peer_key_file=sources.text(settings.PEER_KEY_FILE),
        peer_trusted_ca_file=sources.text(settings.PEER_TRUSTED_CA_FILE),
        peer_client_cert_auth=sources.boolean(settings.PEER_CLIENT_CERT_AUTH),
        peer_cert_allowed_cns=comma_list(sources.text(settings.PEER_CERT_ALLOWED_CN)),
        peer_cert_allowed_hostnames=comma_list(sources.text(settings.PEER_CERT_ALLOWED_HOSTNAME)),
        peer_crl_file=sources.text(settings.PEER_CRL_FILE),
        peer_auto_tls=sources.boolean(settings.PEER_AUTO_TLS),
        force_new_cluster=sources.boolean(settings.FORCE_NEW_CLUSTER),
        corrupt_check_time_s=sources.number(settings.CORRUPT_CHECK_TIME),
    )
