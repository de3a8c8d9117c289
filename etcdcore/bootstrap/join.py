"""Brings a member without data into a cluster, given the configured list of all members (the roster).

The member asks its peers whether the cluster is running, and then acts as follows:

- No cluster is running: the member forms one, together with a majority of members that also have no data.
- The running cluster has an id for this member that was never used: the member takes that id.
- The running cluster has an id for this member that was used before: the member has lost its data, so it asks the
  cluster for a new id.
- The running cluster does not know this member: the member waits until an operator adds it.

Meanwhile the member listens on its peer port, but takes no part in Raft.

Invariants:
1. A member forms a cluster only with a majority, and only if it has never seen the cluster running.
2. A member never takes an id that any peer has reported as used before.
3. Before its first request, a member locks its data directory and checks that the directory is empty. This matters
   because a request for a new id removes the member's old id permanently.
"""

import asyncio
import random
from collections.abc import Sequence
from contextlib import closing
from dataclasses import asdict, replace
from typing import Final, final

from etcdcore.apply.members import derive_cluster_id, derive_member_id
from etcdcore.bootstrap.initial_members import ClusterFormation
from etcdcore.bootstrap.messages import MEMBER_ID_PATH, Refused, ask
from etcdcore.bootstrap.previous_id import (
    FILE_NAME,
    read_previous_member,
    remove_previous_member,
    write_previous_member,
)
from etcdcore.bootstrap.static import ask_others, has_log
from etcdcore.config.errors import ConfigError
from etcdcore.config.initial_cluster import (
    SALT_BITS,
    InitialMember,
    JoinedCluster,
    KnownMember,
    Roster,
    parse_initial_cluster,
)
from etcdcore.config.settings import MemberConfig, ServerConfig, check_initial_members
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.calls import MethodTable
from etcdcore.rpc.listener import Listener
from etcdcore.rpc.listening import OpenPorts, StartError, limits_of, peer_tls_of, port_tls
from etcdcore.storage.datadir import DataDir
from etcdcore.storage.errors import DataDirUnusable
from etcdcore.transport.dialer import Dialer
from etcdcore.transport.hello import PREFACE, refuse_certificate

_log = get_logger()

PAUSE_S: Final = (0.05, 1.0)
"""The first and the longest pause between two attempts to form or join a cluster.

Each pause is shortened at random, so that the Paxos ballots of different members do not keep colliding.
"""
PAUSE_GROWTH: Final = 1.2
MEMBER_ID_TIMEOUT_S: Final = 60.0
"""The timeout of a request for a member id. The answering member may first have to commit several log entries."""


def roster_of(config: ServerConfig, learners: frozenset[str], is_own_url_guessed: bool = False) -> Roster:
    """Builds the configured member list from --initial-cluster. Members named in `learners` get no vote.

    Raises ConfigError.
    """
    listed = parse_initial_cluster(config.initial_cluster)
    members = tuple(replace(one, is_learner=one.name in learners) for one in listed)
    return Roster(config.name, members, is_own_url_guessed)


async def find_place(config: ServerConfig, roster: Roster) -> MemberConfig:
    """Returns the configuration with which this member starts.

    If the member has no data yet, this function first waits until the member has formed or joined a cluster. Raises
    ConfigError, OSError or StorageError.
    """
    if has_log(config) or not roster.others:
        return config.member()
    check_initial_members(config, roster.members)
    with closing(DataDir.open(config.data_path)) as data_dir:
        _check_empty(data_dir)  # invariant 3
        return await _listen_and_wait(config, roster)


def _check_empty(data_dir: DataDir) -> None:
    if any(data_dir.db_path.glob("*.mdb")) or any(data_dir.snapshot_path.glob("*.snap")):
        raise DataDirUnusable(
            f"{data_dir.member_path} holds data, but {data_dir.wal_path} holds no log: put the log back, or remove "
            f"{data_dir.member_path} so that this member gets its data from the others"
        )


async def _listen_and_wait(config: ServerConfig, roster: Roster) -> MemberConfig:
    joining, ports = _JoiningMember(config, roster), OpenPorts(config)
    tls = port_tls(config, config.peer_tls, config.listen_peer_urls, "peer")
    try:
        async with asyncio.TaskGroup() as group:
            listener = Listener(group, MethodTable(), joining.formation, limits_of(config), _NoRaft())
            try:
                await ports.listen(listener, config.listen_peer_urls, tls, "listen-peer-urls")
                settings = await joining.wait_settings()
            finally:
                await ports.stop(0)
    except* StartError as errors:
        raise ConfigError(str(errors.exceptions[0])) from None
    except* (ConfigError, OSError) as errors:
        raise errors.exceptions[0] from None
    remove_previous_member(config.data_path)
    return settings


@final
class _NoRaft:
    """The handler for incoming Raft connections until this member has joined the cluster.

    It closes every connection, and the peers reconnect later.
    """

    @property
    def preface(self) -> bytes:
        return PREFACE

    def take_over(self, transport: asyncio.Transport, data: bytes) -> None:
        transport.abort()

    def encode_refusal(self, data: bytes) -> bytes:
        return refuse_certificate(data)


@final
class _JoiningMember:
    def __init__(self, config: ServerConfig, roster: Roster) -> None:
        self._config: Final = config
        self._roster: Final = roster
        self._dialer: Final = Dialer(peer_tls_of(config))
        self._previous = read_previous_member(config.data_path)
        may_bootstrap = config.initial_cluster_state == "new" and self._previous is None
        self.formation: Final = ClusterFormation(roster, config.cluster_token, self._dialer, may_bootstrap)
        self._served_ids: Final[set[int]] = set() if self._previous is None else {self._previous.member_id}
        self._silent_urls: Final[set[str]] = set()
        self._logged: Final[set[tuple[str, str]]] = set()

    async def wait_settings(self) -> MemberConfig:
        pause_s = PAUSE_S[0]
        while True:
            async with asyncio.TaskGroup() as group:
                group.create_task(self.formation.discover_voters(), name="discover voters")
                running = await ask_others(self._dialer, self._roster.others, self._silent_urls)
            settings = await self._join(running) if running else await self._bootstrap()
            if settings is not None:
                return settings
            await asyncio.sleep(pause_s * random.uniform(0.5, 1.0))
            pause_s = min(pause_s * PAUSE_GROWTH, PAUSE_S[1])

    async def _bootstrap(self) -> MemberConfig | None:
        try:
            return replace(self._config.member(), founders=await self.formation.agree())
        except Refused as refused:
            if self._should_log("members_awaited", refused):
                hint = "start the others"
                if self._previous is not None:
                    hint += f"; if all have lost their data, remove {self._config.data_path / FILE_NAME} and restart"
                _log.info("members_awaited", reason=str(refused), cure=hint)
            return None

    async def _join(self, running: dict[str, JoinedCluster]) -> MemberConfig | None:
        self.formation.may_bootstrap = False  # invariant 1
        for cluster in running.values():
            self._served_ids.update(one.member_id for one in cluster.members if one.client_urls)
        for url, cluster in running.items():
            try:
                member_id = await self._ask_id(url, cluster)
            except Refused as refused:
                self._log_refusal(refused)
                continue
            # A newly created id appears only in the member list of the next attempt.
            if member_id in {one.member_id for one in cluster.members} - self._served_ids:  # invariant 2
                return self._settings(replace(cluster, member_id=member_id))
        return None

    async def _ask_id(self, url: str, cluster: JoinedCluster) -> int:
        """Returns the id under which this member can join the running `cluster`. Raises Refused.

        If the cluster has no unused id for this member, the peer at `url` is asked to assign one.
        """
        name = self._roster.own_name
        by_url = [one for one in cluster.members if set(one.peer_urls) == set(self._roster.urls_of(name))]
        listed = next(iter([one for one in cluster.members if one.name == name] + by_url), None)
        if listed is not None and listed.member_id in self._served_ids:
            self._record_previous(listed)
        elif listed is not None and listed in by_url and (self._previous is None or not listed.name):
            return listed.member_id  # Members of an earlier release do not serve MEMBER_ID_PATH.
        previous = None if self._previous is None else asdict(self._previous)
        question = {"name": name, "nonce": self.formation.nonce, "former": previous}
        member_id = (await ask(self._dialer, url, MEMBER_ID_PATH, question, MEMBER_ID_TIMEOUT_S)).get("member_id")
        if not isinstance(member_id, int):
            raise Refused(f"{url}: expected a member id, got {member_id!r}")
        return member_id

    def _record_previous(self, listed: KnownMember) -> None:
        if self._previous is None or self._previous.member_id != listed.member_id:
            write_previous_member(self._config.data_path, listed)
            self._previous = listed
            _log.warning("member_data_lost", member_id=f"{listed.member_id:x}", cure="it asks the others for a new id")

    def _settings(self, cluster: JoinedCluster) -> MemberConfig:
        """Returns the settings with which this member enters the running `cluster`.

        If the membership has not changed since the cluster was formed, this member starts as one of the initial members
        and can replay the log from the start. Otherwise it starts as a joining member, which first needs a snapshot.
        """
        initial_members = tuple(InitialMember(one.name, one.peer_urls, one.is_learner) for one in cluster.members)
        ids = {one.name: derive_member_id(one.peer_urls, self._config.cluster_token) for one in initial_members}
        salt = derive_cluster_id(list(ids.values())) ^ cluster.cluster_id
        if (
            salt >> SALT_BITS == 0
            and list(ids.values()) == [one.member_id for one in cluster.members]
            and ids.get(self._roster.own_name) == cluster.member_id
            and _voter_names(initial_members) == self._roster.voter_names
        ):
            return replace(self._config.member(), founders=tuple(replace(one, salt=salt) for one in initial_members))
        return replace(self._config.member(), joined=cluster)

    def _log_refusal(self, refused: Refused) -> None:
        event, hint = "member_unknown", "the ensemble runs without it: add it there"
        if self._previous is not None:
            event, hint = "member_not_replaced_yet", "it asks again; the others need a majority without this member"
        if self._should_log(event, refused):
            _log.warning(event, name=self._roster.own_name, reason=str(refused), cure=hint)

    def _should_log(self, event: str, refused: Refused) -> bool:
        is_new = (event, str(refused)) not in self._logged
        self._logged.add((event, str(refused)))
        return is_new


def _voter_names(initial_members: Sequence[InitialMember]) -> list[str]:
    return sorted(one.name for one in initial_members if not one.is_learner)
