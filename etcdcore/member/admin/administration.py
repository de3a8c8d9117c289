"""Serves operators' requests: alarms and quota, membership, hashes, defragmentation and leadership transfer.

These are cold paths, so they may use futures and tasks. A refusal is raised as a `CoreError`; any other exception is a
bug.

Invariants:
1. Every change that other members must see goes through the log. This module only checks and submits it.
2. Membership changes are serialized: the next one is checked after the previous one is applied.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from re import compile as compile_pattern
from typing import Final, final

from etcdcore.apply.admin import (
    CHANGE_ADD,
    CHANGE_PROMOTE,
    CHANGE_REMOVE,
    CHANGE_UPDATE,
    AdminState,
    MemberChange,
)
from etcdcore.apply.admin_commands import (
    alarm_activate,
    alarm_deactivate,
    cluster_version,
    downgrade_info,
    member_attributes,
)
from etcdcore.apply.alarms import ALARM_NOSPACE, Alarm
from etcdcore.apply.commands import Command
from etcdcore.apply.members import ClusterMember, derive_member_id
from etcdcore.apply.results import AlarmResult, Outcome
from etcdcore.config.settings import CLUSTER_VERSION, MemberConfig
from etcdcore.errors import (
    BadLeaderTransferee,
    ClusterVersionUnavailable,
    CoreError,
    DowngradeInProgress,
    DowngradeVersionFormatWrong,
    DowngradeVersionInvalid,
    NoPeerPort,
    NoSpace,
    NotEnoughStartedMembers,
    NotLeader,
    RequestTimedOut,
    RequestTimedOutLeaderTransfer,
    UnhealthyCluster,
)
from etcdcore.member.admin.membership_changes import MembershipChanges
from etcdcore.member.driver.driver import Driver
from etcdcore.member.ports import PeersPort
from etcdcore.member.waiter import Waiter
from etcdcore.mvcc.engine import META, SCAN_BYTES_MAX, TABLE_NAMES
from etcdcore.mvcc.hashing import HashRun, KvHash, begin_hash, crc32c
from etcdcore.mvcc.store import Store
from etcdcore.slicing import current_slicer
from etcdcore.types import MemberId

HEALTHY_S: Final = 5.0
"""A peer must have been connected this long to count as healthy in etcd's `--strict-reconfig-check`."""
HASH_STEP: Final = 1000
"""The number of stored records that are hashed without yielding to the event loop: about a millisecond of work."""
_NOT_HASHED: Final = ((META, b"consistent_index"), (META, b"term"), (META, b"storageVersion"))
_VERSION: Final = compile_pattern(r"([0-9]{1,9})\.([0-9]{1,9})(?:\.[0-9]{1,9}(?:[-+].*)?)?")


@final
class Administration:
    """The operations of etcd's Cluster and Maintenance services on one member. Use it on the member's event loop."""

    __slots__ = (
        "_alarm_raised",
        "_changes",
        "_config",
        "_driver",
        "_grown_count",
        "_peers",
        "_rewrite_engine",
        "_state",
        "is_learner",
        "quota_bytes",
        "timeout_s",
    )

    def __init__(
        self,
        driver: Driver,
        peers: PeersPort,
        changes: MembershipChanges,
        config: MemberConfig,
        rewrite_engine: Callable[[], Awaitable[None]],
    ) -> None:
        self._driver: Final = driver
        self._peers: Final = peers
        self._changes: Final = changes
        self._config: Final = config
        self._state: Final = driver.state
        self._rewrite_engine: Final = rewrite_engine
        self.quota_bytes: Final = config.quota_bytes
        """The limit on the size of the store, or 0 for no limit."""
        self._alarm_raised: Waiter | None = None
        """The future result of the last NOSPACE alarm that this member submitted, or None before the first.
        """
        self._grown_count = 0
        """The number of puts plus the number of lease grants, as of the storage engine's last commit.

        If the sum is unchanged at the next commit, the quota check is skipped.
        """
        self.is_learner = False
        """Whether this member is a learner. The value is cached because every client call checks it."""
        self.note_change()
        self.timeout_s: Final = config.request_timeout_s

    @property
    def state(self) -> AdminState:
        """The current auth data, alarms and members. Do not keep the object: a failed storage commit replaces it."""
        return self._state.applier.admin

    async def decide(self, command: Command) -> Outcome:
        """Submits a command and returns its result. Raises the command's error, or RequestTimedOut."""
        waiter = Waiter()
        self._driver.submit(command, waiter)
        return await self._wait(waiter)

    async def read_index(self) -> int:
        """Waits until this member has applied every entry committed so far, and returns the store's revision.

        A linearizable read may then be served. Raises RequestTimedOut or ServerStopped.
        """
        waiter = Waiter()
        self._driver.read_index(waiter)
        try:
            async with asyncio.timeout(self.timeout_s):
                result = await waiter.result()
        except TimeoutError as error:
            self._state.counts.read_indexes_slow += 1
            raise RequestTimedOut from error
        assert isinstance(result, int), "a read index is answered by a revision"
        return result

    async def _wait(self, waiter: Waiter) -> Outcome:
        try:
            async with asyncio.timeout(self.timeout_s):
                result = await waiter.result()
        except TimeoutError as error:
            self._state.counts.proposals_failed += 1
            raise RequestTimedOut from error
        assert not isinstance(result, int), "a command is answered by its result"
        return result

    # Alarms and quota.

    async def activate_alarm(self, member_id: int, kind: int) -> list[Alarm]:
        """Activates an alarm through the Raft log. Returns that alarm, even if it was already active."""
        return _alarms_of(await self.decide(alarm_activate(member_id, kind)))

    async def deactivate_alarm(self, member_id: int, kind: int) -> list[Alarm]:
        """Deactivates the alarm with exactly this member id and kind. Member id 0 is not a wildcard."""
        return _alarms_of(await self.decide(alarm_deactivate(member_id, kind)))

    def check_quota(self, cost: int) -> CoreError | None:
        """Returns NoSpace and activates the NOSPACE alarm if `cost` more bytes would make the store reach its quota.

        `apply.costs` estimates the cost of a write.
        """
        quota = self.quota_bytes
        if not quota or not cost or self._state.size()[0] + cost < quota:
            return None
        self._raise_alarm()
        return NoSpace()

    def note_commit(self) -> None:
        """Activates the NOSPACE alarm if the store has reached its quota. Called after each storage engine commit.

        Does nothing unless the commit includes a put or a lease grant. So a store over its quota still accepts
        deletions, compactions and the deactivation of the alarm.
        """
        quota = self.quota_bytes
        if not quota:
            return
        counts = self._state.store.counts
        grown_count = counts.put_count + counts.lease_granted_count
        has_grown = grown_count != self._grown_count
        self._grown_count = grown_count
        if has_grown and self._state.size()[0] >= quota and not self.state.alarms.is_full:
            self._raise_alarm()

    async def settle_alarm(self) -> None:
        """Waits until the NOSPACE alarm that this member has submitted, if any, is applied.

        Call this before listing the alarms, so that a client that has just received NoSpace sees the alarm.
        """
        raised = self._alarm_raised
        if raised is not None:
            await asyncio.wait([raised.future], timeout=self.timeout_s)

    def _raise_alarm(self) -> None:
        raised = self._alarm_raised
        if (raised is None or raised.future.done()) and not self.state.alarms.is_full:
            self._alarm_raised = Waiter()
            self._driver.submit(alarm_activate(self._driver.raft.member_id, ALARM_NOSPACE), self._alarm_raised)

    # The cluster.

    def members(self) -> list[ClusterMember]:
        """Returns the cluster's members according to this member's applied state, sorted by id."""
        return self.state.members.listed()

    def note_change(self) -> None:
        """Refreshes `is_learner` after the member table has changed or been replaced."""
        own = self.state.members.members.get(self._driver.raft.member_id)
        self.is_learner = own is not None and own.is_learner

    async def add_member(self, peer_urls: Sequence[str], is_learner: bool, now_s: int) -> ClusterMember:
        """Adds a member and returns it. The new id is derived from the peer URLs and the time `now_s`.

        Raises MemberExists, PeerUrlsExist or TooManyLearners. With `--strict-reconfig-check`, also raises
        NotEnoughStartedMembers or UnhealthyCluster.
        """
        change = self._addition(peer_urls, is_learner, now_s)
        async with self._changes.changing:
            if self._config.strict_reconfig_check:
                if not is_learner and not self.state.members.can_add_voter():
                    raise NotEnoughStartedMembers
                voters = len(self.state.members.voters())
                # The new member is not running yet, so the existing voters must form the enlarged quorum.
                if voters > 1 and self._connected_count() < (voters + 1) // 2 + 1:
                    raise UnhealthyCluster
                if not is_learner and not self._peers.takes_peers():
                    # Without a peer port a second voter could never connect, and the quorum would be lost.
                    raise self.state.check_change(change) or NoPeerPort
            await self._change(change)
        return change.member

    async def add_server(self, peer_urls: Sequence[str], is_learner: bool, now_s: int) -> ClusterMember:
        """Adds a member like `add_member`, but skips etcd's `--strict-reconfig-check` for a learner.

        This serves ZooKeeper's reconfig, which may add an observer while a voter is down.
        """
        if not is_learner:
            return await self.add_member(peer_urls, False, now_s)
        change = self._addition(peer_urls, True, now_s)
        async with self._changes.changing:
            await self._change(change)
        return change.member

    def _addition(self, peer_urls: Sequence[str], is_learner: bool, now_s: int) -> MemberChange:
        added = ClusterMember(derive_member_id(peer_urls, "", now_s), "", peer_urls, (), is_learner)
        return MemberChange(CHANGE_ADD, added, self._config.learners_max)

    async def remove_member(self, member_id: int) -> None:
        """Removes a member. Raises MemberNotFound, NotEnoughStartedMembers or UnhealthyCluster."""
        async with self._changes.changing:
            self.check_removal(member_id)
            await self._change(MemberChange(CHANGE_REMOVE, _member_with_id(member_id)))

    def check_removal(self, member_id: int) -> None:
        """Checks that removing the member keeps a quorum, if `--strict-reconfig-check` is on.

        Raises NotEnoughStartedMembers or UnhealthyCluster.
        """
        member = self.state.members.members.get(member_id)
        if not self._config.strict_reconfig_check or (member is not None and member.is_learner):
            return
        if not self.state.members.can_remove(member_id):
            raise NotEnoughStartedMembers
        voters = len(self.state.members.voters())
        # Removing a disconnected member cannot weaken the current quorum.
        is_there = member_id == self._driver.raft.member_id or self._peers.is_connected(MemberId(member_id))
        if is_there and self._connected_count() - 1 < 1 + (voters - 1) // 2:
            raise UnhealthyCluster

    async def update_member(self, member_id: int, peer_urls: Sequence[str]) -> None:
        """Replaces a member's peer URLs. Raises MemberNotFound or PeerUrlsExist."""
        async with self._changes.changing:
            changed = ClusterMember(member_id, "", peer_urls, (), False)
            await self._change(MemberChange(CHANGE_UPDATE, changed))

    async def promote_member(self, member_id: int) -> None:
        """Promotes a learner to a voter. Raises a CoreError such as MemberNotFound, LearnerNotReady or NotLearner."""
        async with self._changes.changing:
            await self._changes.make(MemberChange(CHANGE_PROMOTE, _member_with_id(member_id)))

    async def _change(self, change: MemberChange) -> None:
        error = self.state.check_change(change)
        if error is not None:
            raise error
        await self._changes.make(change)

    def _connected_count(self) -> int:
        """Counts the voters that have been connected for at least HEALTHY_S, including this member."""
        count = 0
        for voter in self.state.members.voters():
            member_id = MemberId(voter.member_id)
            if member_id == self._driver.raft.member_id or self._peers.connected_s(member_id) >= HEALTHY_S:
                count += 1
        return count

    async def move_leader(self, target_id: int) -> None:
        """Transfers leadership to a voter. Raises NotLeader, BadLeaderTransferee or RequestTimedOutLeaderTransfer."""
        if not self._driver.raft.is_leader:
            raise NotLeader
        target = self.state.members.members.get(target_id)
        if target is None or target.is_learner:
            raise BadLeaderTransferee
        self._driver.transfer_leadership(MemberId(target_id))
        try:
            async with asyncio.timeout(self.timeout_s):
                while self._driver.raft.leader_id != target_id:  # noqa: ASYNC110  # Raft has no event for it.
                    await asyncio.sleep(self._config.tick_ms / 1000)
        except TimeoutError as error:
            raise RequestTimedOutLeaderTransfer from error

    async def publish(self) -> None:
        """Publishes this member's name and client URLs if they have changed, then updates the cluster version."""
        own = self.state.members.members.get(self._driver.raft.member_id)
        config = self._config
        if own is not None and (own.name, own.client_urls) != (config.name, config.client_urls):
            await self.decide(member_attributes(own.member_id, config.name, config.client_urls))
        await self.update_version()

    async def update_version(self) -> None:
        """On the leader, sets the cluster version to the downgrade target, or else to this build's version."""
        members = self.state.members
        wanted = members.downgrade_target or CLUSTER_VERSION
        if self._driver.raft.is_leader and members.cluster_version != wanted:
            await self.decide(cluster_version(wanted))

    # Versions.

    async def validate_downgrade(self, version: str) -> str:
        """Checks that the cluster may be downgraded to `version`, and returns the current cluster version.

        Raises DowngradeVersionFormatWrong, ClusterVersionUnavailable, DowngradeVersionInvalid or DowngradeInProgress.
        """
        target = _minor_of(version)
        if target is None:
            raise DowngradeVersionFormatWrong
        if not self.state.members.cluster_version:
            raise ClusterVersionUnavailable
        await self.read_index()
        members = self.state.members
        current = _minor_of(members.cluster_version)
        if current is None or target != (current[0], current[1] - 1):
            raise DowngradeVersionInvalid
        if members.downgrade_target:
            raise DowngradeInProgress
        return _format_minor(members.cluster_version)

    async def enable_downgrade(self, version: str) -> str:
        """Records the downgrade target in the log and returns the current version. Raises like `validate_downgrade`."""
        current = await self.validate_downgrade(version)
        target = _minor_of(version)
        assert target is not None, "the version was valid a moment ago"
        await self.decide(downgrade_info(f"{target[0]}.{target[1]}.0"))
        return current

    async def cancel_downgrade(self) -> str:
        """Cancels a downgrade and returns the cluster version. As in etcd, it also succeeds without a downgrade."""
        await self.read_index()
        if self.state.members.downgrade_target:
            await self.decide(downgrade_info(""))
        return _format_minor(self.state.members.cluster_version)

    # The store.

    def last_compaction_hash(self) -> KvHash | None:
        """Returns the key-value hash that was computed for the last compaction, or None."""
        return self._state.hashes.newest()

    async def hash_kv(self, revision: int) -> KvHash:
        """Returns etcd's HashKV of the history up to `revision`, where 0 means the current revision.

        If the store was compacted at exactly `revision`, returns the hash from just before that compaction. Raises an
        error for any other compacted revision, and for a future revision.
        """
        state = self._state
        while (kept := state.hashes.find(revision)) is None:
            store, before = state.store, self._compacted_before(revision)
            run = begin_hash(store, revision) if before is None else HashRun(store, revision, before)
            if isinstance(run, CoreError):
                raise run
            while await current_slicer().run(partial(self._step_hash, run, store, revision, before)):
                if run.done:
                    return run.result()
        return kept

    def _step_hash(self, run: HashRun, store: Store, revision: int, before: int | None) -> bool:
        """Adds the next HASH_STEP records to the HashKV computation `run`.

        Returns False if the computation is outdated and must start over.
        """
        # Start over if a snapshot has replaced the store, or if a compaction at `revision` has started or has computed
        # its own hash since this computation began.
        if self._state.store is not store or self._compacted_before(revision) != before:
            return False
        error = run.step(HASH_STEP)
        if error is not None:
            raise error
        return True

    def _compacted_before(self, revision: int) -> int | None:
        """Returns the revision of the previous compaction, if a compaction at `revision` has yet to be hashed.

        Otherwise returns None. A compaction's hash covers the history since the previous compaction.
        """
        compaction = self._state.store.compaction
        if compaction is None or not self._config.hash_compactions or not revision:
            return None
        return compaction.unhashed.get(revision)

    async def hash_all(self) -> int:
        """Returns a CRC-32C of all storage tables, except the keys in `_NOT_HASHED`.

        Writes that are applied during the scan may be included.
        """
        crc = 0
        for table in sorted(range(len(TABLE_NAMES)), key=TABLE_NAMES.__getitem__):
            crc = crc32c(TABLE_NAMES[table], crc)
            start: bytes | None = b""
            while start is not None:
                crc, start = await current_slicer().run(partial(self._hash_page, table, start, crc))
        return crc

    def _hash_page(self, table: int, start: bytes, crc: int) -> tuple[int, bytes | None]:
        """Adds a table's next records, from the key `start` on, to the checksum `crc`.

        Returns the new checksum and the key at which to continue, which is None at the end of the table.
        """
        page = self._state.engine.scan(table, start, b"", HASH_STEP, bytes_max=SCAN_BYTES_MAX)
        for key, value in page:
            if (table, key) not in _NOT_HASHED:
                crc = crc32c(value, crc32c(key, crc))
        return crc, page[-1][0] + b"\0" if page else None

    async def defragment(self) -> None:
        """Rewrites the storage file without its free pages.

        Reads continue meanwhile. Writes still enter the Raft log, but are applied only afterwards.
        """
        await self._rewrite_engine()


def _member_with_id(member_id: int) -> ClusterMember:
    return ClusterMember(member_id, "", (), (), False)


def _alarms_of(result: Outcome) -> list[Alarm]:
    assert isinstance(result, AlarmResult), "an alarm command is answered by alarms"
    return result.alarms


def _minor_of(version: str) -> tuple[int, int] | None:
    """Parses major and minor from `3.5`, `3.5.0` or `3.5.0-rc.1`. Returns None for any other format."""
    found = _VERSION.fullmatch(version)
    return None if found is None else (int(found[1]), int(found[2]))


def _format_minor(version: str) -> str:
    """Shortens a version to `major.minor`, the form that responses use."""
    return ".".join(version.split(".")[:2])
