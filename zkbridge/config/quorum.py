"""Decides from the `server.N` lines of a zoo.cfg whether the server is standalone, and configures its Raft member.

    server.1=zoo1:2888:3888;2181      a voting Raft member named `server.1`, with the peer URL http://zoo1:2888
    server.4=zoo4:2888:3888:observer  a Raft learner

Members replicate and elect on the quorum port, so the election port is not opened. As in ZooKeeper, a single
participant is a standalone server, unless `standaloneEnabled=false` makes it an ensemble of one.

Source: ZooKeeper QuorumPeerConfig.parseDynamicConfig, setupMyId, checkValidity; QuorumPeer.start.
"""

import contextlib
import socket
import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from ipaddress import ip_address
from typing import Final

from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.config.addresses import resolve
from zkbridge.config.ensemble import settings_of
from zkbridge.config.sources import ConfigError, Sources
from zkbridge.config.table import settings
from zkbridge.config.table.key import Kind
from zkbridge.config.zoo_cfg import HAS_NO_EFFECT, read_boolean
from zkbridge.protocol.server_lines import Membership, MembershipError, ServerLine, members_of
from zkbridge.types import bracketed

__all__ = ["QuorumPeer", "check_quorum_auth", "member_name", "peer_url", "quorum_of", "wait_own_addresses"]

EVERY_INTERFACE: Final = "0.0.0.0"
MY_ID_MAX: Final = 2**63 - 1
"""The largest id that the file `myid` may hold. ZooKeeper reads the id as a Java long."""
RESOLVE_TIMEOUT_S: Final = 30.0
_RESOLVE_PAUSE_S: Final = 0.5


@dataclass(frozen=True, slots=True)
class QuorumPeer:
    """The zoo.cfg settings of an ensemble member: its own server.N line, the other members and the sync limits."""

    line: ServerLine
    init_limit: int
    sync_limit: int
    membership: Membership
    """The members that the zoo.cfg lists."""
    voters_min: int
    """The minimum number of participants that must remain after a `reconfig`."""
    unresolved_hosts: tuple[str, ...] = ()
    """The host names in this server's own server.N line that did not resolve when the zoo.cfg was read.

    The server waits for them to resolve before it opens its quorum port.
    """


def quorum_of(
    sources: Sources, members: Mapping[str, str], my_id: int | None
) -> tuple[ServerLine | None, QuorumPeer | None, EnsembleSettings | None]:
    """Returns this server's server.N line, its ZooKeeper quorum settings and the settings of its embedded etcd member.

    The last two are None for a standalone server. Adds any problems to `sources.errors`.
    """
    is_standalone = sources.boolean(settings.STANDALONE_ENABLED)
    limits = [sources.number(settings.INIT_LIMIT), sources.number(settings.SYNC_LIMIT)]
    try:
        membership = members_of(members, sources.boolean(settings.MULTI_ADDRESS))
        if not _has_quorum(membership, is_standalone):
            if not is_standalone:
                sources.warnings.append(f"{sources.path}: standaloneEnabled: {HAS_NO_EFFECT} without a server.N line")
            return next(iter(membership.lines), None), None, None
        line = _own_line(membership, my_id, limits)
        listens_everywhere = sources.boolean(settings.QUORUM_LISTEN_ON_ALL_IPS)
        addresses = {
            host: EVERY_INTERFACE if listens_everywhere else _address_of(host) for host, _, _ in line.addresses
        }
        unresolved = tuple(host for host, address in addresses.items() if not address)
        peer = QuorumPeer(line, limits[0], limits[1], membership, 2 if is_standalone else 1, unresolved)
        return line, peer, _ensemble(sources, membership, line, addresses)
    except MembershipError as error:
        sources.errors.append(f"{sources.path}: {error}")
        # Return no line, so that its client address causes no follow-up error.
        return None, None, None


def check_quorum_auth(sources: Sources) -> None:
    """Adds an error if the `quorum.auth.` keys contradict each other. ZooKeeper rejects the same combinations."""
    prefix = "quorum.auth."
    is_server, is_learner = (
        read_boolean(Kind.BOOL, sources.key_values.get(prefix + name, ""))
        for name in ("serverRequireSasl", "learnerRequireSasl")
    )
    if (is_server or is_learner) and not sources.boolean(settings.QUORUM_SASL):
        key = "serverRequireSasl" if is_server else "learnerRequireSasl"
        sources.errors.append(f"{sources.path}: {prefix}{key}: true needs {prefix}enableSasl=true")
    elif is_server and not is_learner:
        sources.errors.append(f"{sources.path}: {prefix}serverRequireSasl: true needs {prefix}learnerRequireSasl=true")


def member_name(server_id: int) -> str:
    """Returns the etcd member name of the server with this ZooKeeper server id."""
    return f"server.{server_id}"


def peer_url(host: str, port: int, scheme: str = "http") -> str:
    """Builds an etcd peer URL. The URL also identifies the member in the cluster."""
    return f"{scheme}://{bracketed(host)}:{port}"


def _has_quorum(membership: Membership, is_standalone: bool) -> bool:
    """Returns True if the server.N lines describe an ensemble. Raises MembershipError if ZooKeeper rejects them."""
    voters = [line for line in membership.lines if not line.is_observer]
    if not voters:
        if membership.lines:
            first = membership.lines[0].server_id
            raise MembershipError(f"server.{first}: observers without a participant cannot form an ensemble")
        return False
    if len(voters) == 1 and is_standalone:
        if len(membership.lines) > 1:
            raise MembershipError(
                f"server.{voters[0].server_id}: one participant is a standalone server, which has no observers; "
                "set standaloneEnabled=false"
            )
        return False
    return True


def _own_line(membership: Membership, my_id: int | None, limits: list[int]) -> ServerLine:
    """Returns the server.N line whose N is `my_id`.

    Raises MembershipError if there is no such line, or if `limits` (initLimit and syncLimit) contains an unset value.
    """
    count = len(membership.lines)
    why = "standaloneEnabled=false" if count == 1 else f"an ensemble of {count}"
    for key, limit in zip(("initLimit", "syncLimit"), limits, strict=True):
        if limit == 0:
            raise MembershipError(f"{key}: {why} needs it; add {key}=5")
    ids = [line.server_id for line in membership.lines]
    first = f"server.{ids[0]}"
    if my_id is None:
        which = str(ids[0]) if count == 1 else "the N of this server's line"
        raise MembershipError(f"{first}: {why} needs the file myid in the data directory; write {which} into it")
    own = next((line for line in membership.lines if line.server_id == my_id), None)
    if own is None:
        raise MembershipError(f"{first}: the file myid says {my_id}, but no server.N line has that id; correct one")
    if not 0 <= my_id <= MY_ID_MAX:
        raise MembershipError(f"server.{my_id}: expected an id from 0 to {MY_ID_MAX}; choose another one")
    return own


def _ensemble(
    sources: Sources, membership: Membership, own: ServerLine, addresses: Mapping[str, str]
) -> EnsembleSettings:
    """Converts the server.N lines into the cluster settings of the embedded etcd member.

    `addresses` maps each of this server's host names to the address on which to listen. Raises MembershipError for
    unsupported features.
    """
    if membership.groups and len(membership.lines) > 1:
        raise MembershipError(
            f"{membership.groups[0]}: hierarchical quorums are not supported; remove group and weight"
        )
    if sources.boolean(settings.QUORUM_SASL):
        raise MembershipError(
            "quorum.auth.enableSasl: members authenticate by certificates; remove the key, and give "
            "--peer-client-cert-auth with the --peer- files"
        )
    has_tls = bool(sources.text(settings.PEER_CERT_FILE)) or sources.boolean(settings.PEER_AUTO_TLS)
    if sources.boolean(settings.SSL_QUORUM) and not has_tls:
        raise MembershipError("sslQuorum: true needs --peer-cert-file and --peer-key-file (PEM)")
    scheme = "https" if has_tls else "http"
    urls = {
        line.server_id: tuple(peer_url(_dialed(host, line is own), port, scheme) for host, port, _ in line.addresses)
        for line in membership.lines
    }
    ensemble = settings_of(
        sources,
        member_name(own.server_id),
        ",".join(f"{member_name(server_id)}={url}" for server_id, its in urls.items() for url in its),
        urls[own.server_id],
        _listen_urls(own, addresses, scheme),
        frozenset(member_name(line.server_id) for line in membership.lines if line.is_observer),
    )
    is_guessed = any(_is_wildcard(host) for host, _, _ in own.addresses)
    return replace(ensemble, has_roster=True, is_own_url_guessed=is_guessed)


def _listen_urls(own: ServerLine, addresses: Mapping[str, str], scheme: str) -> tuple[str, ...]:
    """Returns the etcd peer URLs on which this server listens, one for each address in its server.N line `own`.

    `addresses` maps each host name to its IP address, or to "" if the name has not resolved yet. The URL of an
    unresolved host is only a placeholder that contains the name.
    """
    return tuple(dict.fromkeys(peer_url(addresses[host] or host, port, scheme) for host, port, _ in own.addresses))


def wait_own_addresses(peer: QuorumPeer, ensemble: EnsembleSettings) -> EnsembleSettings:
    """Waits until this server's host names resolve, and returns `ensemble` with the resolved addresses to listen on.

    DNS can lag after a Kubernetes pod starts. Raises ConfigError if a name has not resolved after RESOLVE_TIMEOUT_S.
    """
    deadline = time.monotonic() + RESOLVE_TIMEOUT_S
    while True:
        addresses = {host: _address_of(host) for host, _, _ in peer.line.addresses}
        unresolved = [host for host, address in addresses.items() if not address]
        if not unresolved:
            scheme = ensemble.listen_peer_urls[0].partition(":")[0]
            return replace(ensemble, listen_peer_urls=_listen_urls(peer.line, addresses, scheme))
        if time.monotonic() >= deadline:
            # Falling back to all interfaces would expose the quorum port to other networks.
            # ZooKeeper exits too, after three retries (QuorumCnxManager.Listener).
            raise ConfigError(
                f"server.{peer.line.server_id}: this server's name {unresolved[0]} has not resolved in "
                f"{RESOLVE_TIMEOUT_S:g} s; correct it, or set quorumListenOnAllIPs=true to listen on all interfaces"
            )
        time.sleep(_RESOLVE_PAUSE_S)


def _is_wildcard(host: str) -> bool:
    try:
        return ip_address(host).is_unspecified
    except ValueError:
        return False


def _dialed(host: str, is_own: bool) -> str:
    """Returns the host for a member's peer URL: the host in its server.N line, unless that is a wildcard like 0.0.0.0.

    A wildcard in another server's line is replaced by the loopback address. A wildcard in this server's own line
    (`is_own`) is replaced by this machine's host name.
    """
    if not _is_wildcard(host):
        return host
    if is_own:
        # The server uses this name only until it learns its real address from another member.
        return socket.gethostname().lower()
    return "::1" if ":" in host else "127.0.0.1"


def _address_of(host: str) -> str:
    """Resolves one of this server's own host names. Returns "" if the name has no address yet."""
    with contextlib.suppress(ValueError):
        return str(ip_address(host))
    if host == "localhost":
        return host
    return resolve(host)
