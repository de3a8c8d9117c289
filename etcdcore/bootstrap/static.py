"""How a member's data directory comes to be: with whom it begins, as etcd's flags called initial say and its peers
confirm.

    new        the members of --initial-cluster found a cluster; all derive the same ids from the same flags
    existing   `member add` has given this member a place; its id and the cluster's are asked of the others

A founder whose data directory was lost would come back as somebody who has promised nothing, under an id that has: the
others are asked whether they know this member already. Source: etcd server/etcdserver/bootstrap.go, cluster_util.go.
"""

import asyncio
import json
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from etcdcore.apply.members import derive_member_id
from etcdcore.config.initial_cluster import InitialMember, JoinedCluster, KnownMember
from etcdcore.config.settings import (
    ConfigError,
    MemberConfig,
    ServerConfig,
    check_initial_members,
    parse_initial_cluster,
)
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.listening import peer_tls_of
from etcdcore.storage.errors import StorageError
from etcdcore.storage.wal import Wal
from etcdcore.transport.dialer import Dialer
from etcdcore.transport.pages import PeerRequestFailed, request_peer

_log = get_logger()

LOG_PATH: Final = Path("member") / "wal"
"""Below the data directory."""


def has_log(config: ServerConfig) -> bool:
    """With a log, the flags called initial are ignored. A crash in the first start can leave its directory empty."""
    try:
        return Wal.exists(config.data_path / LOG_PATH)
    except (OSError, StorageError):
        return True  # opening the directory tells what is wrong with it


def member_settings(of_flags: MemberConfig, settings: MemberConfig) -> MemberConfig:
    """Adds what `of_flags` says of the cluster, for programs that have settings of their own for the store."""
    return replace(
        settings,
        name=of_flags.name,
        tick_ms=of_flags.tick_ms,
        election_ticks=of_flags.election_ticks,
        peer_urls=of_flags.peer_urls,
        cluster_token=of_flags.cluster_token,
        founders=of_flags.founders,
        joined=of_flags.joined,
        force_new_cluster=of_flags.force_new_cluster,
    )


async def own_settings(config: ServerConfig) -> MemberConfig:
    """A member's, from the flags; if there is no data yet, also with whom it begins. Raises ConfigError."""
    return config.member() if has_log(config) else await begin(config)


async def begin(config: ServerConfig) -> MemberConfig:
    """The settings of a member that has no log yet. Raises ConfigError, which says what to do."""
    initial_members = parse_initial_cluster(config.initial_cluster)
    own = check_initial_members(config, initial_members)
    others = [one for one in initial_members if one.name != config.name]
    if config.initial_cluster_state == "existing":
        known = await _ask(config, others)
        return replace(config.member(), joined=_join(config, initial_members, own, known))
    if others:
        member_id = derive_member_id(own.peer_urls, config.cluster_token)
        for cluster in await _ask(config, others):
            if any(member.member_id == member_id and member.client_urls for member in cluster.members):
                raise ConfigError(
                    f"member {member_id:x} has already been bootstrapped: it has served before, and its data directory "
                    "is gone; `etcdctl member remove` and `member add` it, then start it with "
                    "--initial-cluster-state=existing"
                )
    return replace(config.member(), founders=initial_members if others else ())


def _join(
    config: ServerConfig, initial_members: Sequence[InitialMember], own: InitialMember, known: Sequence[JoinedCluster]
) -> JoinedCluster:
    """The cluster, from the first of the others that tells of the same members as the flag. Raises ConfigError."""
    if not known:
        raise ConfigError(
            "no peer returned the cluster's member list; "
            f"--initial-cluster {config.initial_cluster!r} must name the running members, and one must answer"
        )
    named = sorted(sorted(one.peer_urls) for one in initial_members)
    for cluster in known:
        if sorted(sorted(member.peer_urls) for member in cluster.members) == named:
            listed_own = next(one for one in cluster.members if sorted(one.peer_urls) == sorted(own.peer_urls))
            return replace(cluster, member_id=listed_own.member_id)
    listed = ",".join(f"{one.name or '?'}={url}" for one in known[0].members for url in one.peer_urls)
    reason = "member count is unequal" if len(known[0].members) != len(named) else "peer URLs differ"
    raise ConfigError(
        f"error validating peerURLs: {reason}: the cluster has {listed}, --initial-cluster {config.initial_cluster!r}; "
        "`etcdctl member add` first, and start with what it prints"
    )


async def _ask(config: ServerConfig, others: Sequence[InitialMember]) -> list[JoinedCluster]:
    """Raises ConfigError for our own TLS files."""
    return list((await ask_others(Dialer(peer_tls_of(config)), others, set())).values())


async def ask_others(
    dialer: Dialer, others: Sequence[InitialMember], logged_urls: set[str]
) -> dict[str, JoinedCluster]:
    """Returns what the others know of the cluster, by the URLs that have answered.

    `told`: URLs that the log has said to be without an answer, for who asks again and again.
    """
    async with asyncio.TaskGroup() as group:
        urls = [url for one in others for url in one.peer_urls]
        asked = {url: group.create_task(_ask_one(dialer, url, logged_urls), name=url) for url in urls}
    return {url: cluster for url, task in asked.items() if (cluster := task.result()) is not None}


async def _ask_one(dialer: Dialer, url: str, logged_urls: set[str]) -> JoinedCluster | None:
    try:
        headers, body = await request_peer(dialer, url, "/members")
        members = tuple(
            KnownMember(
                int(fields["id"]),
                str(fields.get("name", "")),
                tuple(fields["peerURLs"]),
                tuple(fields.get("clientURLs") or ()),
                bool(fields.get("isLearner", False)),
            )
            for fields in json.loads(body)
        )
        return JoinedCluster(int(headers["X-Etcd-Cluster-ID"], 16), 0, members)
    except (PeerRequestFailed, ValueError, KeyError, TypeError) as error:
        # Founders that start together find each other not there yet.
        if url not in logged_urls:
            _log.info(
                "peer did not return its member list", **{"peer-url": url}, error=str(error) or type(error).__name__
            )
        logged_urls.add(url)
        return None
