"""Bootstraps a member from etcd's `--initial-cluster` and `--initial-cluster-state` flags.

- State `new`: the listed members form a cluster. Each of them derives the cluster id and the member ids from the flags.
- State `existing`: this member was added with `member add`, and asks its peers for its member id and the cluster id.

In state `new`, a member first asks its peers whether its id has been used before. Otherwise a member that lost its data
directory would rejoin under its old id, without its votes and its log.
Source: etcd server/etcdserver/bootstrap.go, cluster_util.go.
"""

import asyncio
import json
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from etcdcore.apply.members import derive_member_id
from etcdcore.config.errors import ConfigError
from etcdcore.config.initial_cluster import InitialMember, JoinedCluster, KnownMember, parse_initial_cluster
from etcdcore.config.settings import MemberConfig, ServerConfig, check_initial_members
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.listening import peer_tls_of
from etcdcore.storage.errors import StorageError
from etcdcore.storage.wal import Wal
from etcdcore.transport.dialer import Dialer
from etcdcore.transport.pages import PeerRequestFailed, request_peer

_log = get_logger()

LOG_PATH: Final = Path("member") / "wal"
"""The log's directory, relative to the data directory."""


def has_log(config: ServerConfig) -> bool:
    """Returns whether the data directory has a log, in which case the `--initial-*` flags are ignored.

    A crash during the first start can leave the log's directory empty, which counts as no log.
    """
    try:
        return Wal.exists(config.data_path / LOG_PATH)
    except (OSError, StorageError):
        return True  # Opening the directory will report the problem.


def member_settings(of_flags: MemberConfig, settings: MemberConfig) -> MemberConfig:
    """Merges two member configurations.

    The name, peer URLs, Raft timing and bootstrap fields come from `of_flags`, and all other fields from `settings`.
    This is for programs that take the cluster's setup from etcd's flags, but configure the store themselves.
    """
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
    """Returns the member's settings from etcd's flags. Raises ConfigError.

    A member that has no log yet first queries its peers (see `begin`).
    """
    return config.member() if has_log(config) else await begin(config)


async def begin(config: ServerConfig) -> MemberConfig:
    """Returns the settings for a member's first start, after querying its peers. Raises ConfigError.

    With `--initial-cluster-state=existing`, the peers supply the cluster id and this member's id. With `new`, the query
    checks that this member's id has not been used before.
    """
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
    """Returns the running cluster to join, with `member_id` set to this member's id.

    `known` holds one description of the cluster from each peer that answered. The result is the first description whose
    peer URLs match --initial-cluster. Raises ConfigError if none matches.
    """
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
    """Returns the cluster id and member list that each reachable peer reports.

    Raises ConfigError if this member's TLS files are unusable.
    """
    return list((await ask_others(Dialer(peer_tls_of(config)), others, set())).values())


async def ask_others(
    dialer: Dialer, others: Sequence[InitialMember], logged_urls: set[str]
) -> dict[str, JoinedCluster]:
    """Fetches `/members` from all URLs of `others`, and returns the reported cluster for each URL that answered.

    Logs a failure only once for each URL: this function records the URLs that it has logged in `logged_urls`.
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
        # This is normal while initial members start at the same time.
        if url not in logged_urls:
            _log.info(
                "peer did not return its member list", **{"peer-url": url}, error=str(error) or type(error).__name__
            )
        logged_urls.add(url)
        return None
