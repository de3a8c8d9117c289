"""Detects corruption by comparing the members' hashes of the key-value store.

The leader raises a CORRUPT alarm for each member whose hash differs from the majority's. If there is no majority, the
leader raises one alarm with member id 0, which denotes the whole cluster. While any CORRUPT alarm is active, all
members refuse writes.

All hashes are taken at the same revision. Only members that have compacted to the same revision are compared. Source:
etcd server/etcdserver/corrupt.go.
"""

import asyncio
import json
from collections import Counter
from collections.abc import Mapping
from typing import Final, final

from etcdcore.apply.alarms import ALARM_CORRUPT
from etcdcore.config.settings import ServerConfig
from etcdcore.errors import CoreError
from etcdcore.logs.logger import get_logger
from etcdcore.member.member import Member
from etcdcore.mvcc.hashing import KvHash
from etcdcore.rpc.listening import peer_tls_of
from etcdcore.transport.dialer import Dialer
from etcdcore.transport.pages import HASH_PATH, PeerRequestFailed, request_peer

_log = get_logger()

HASH_TIMEOUT_S: Final = 60.0
"""The timeout of a hash request. It is long because the peer hashes its whole history."""


def mismatched_members(hashes: Mapping[int, int]) -> list[int]:
    """Returns the ids of the members whose hash differs from the majority's hash. `hashes` maps member ids to hashes.

    Returns [] if all hashes agree, and [0] if no hash has a majority.
    """
    counts = Counter(hashes.values())
    if len(counts) < 2:
        return []
    common, count = counts.most_common(1)[0]
    if count * 2 <= len(hashes):
        return [0]
    return [member_id for member_id, found in hashes.items() if found != common]


@final
class CorruptionCheck:
    """Compares this member's hash of the store with those of its peers."""

    def __init__(self, config: ServerConfig, member: Member) -> None:
        self._config: Final = config
        self._member: Final = member

    async def serve(self) -> None:
        """Runs the periodic checks that the configuration enables, until cancelled."""
        config = self._config
        async with asyncio.TaskGroup() as group:
            if config.corrupt_check_time_s > 0:
                group.create_task(self._repeat(config.corrupt_check_time_s, False), name="corruption check")
            if "CompactHashCheck" in config.feature_gates:
                group.create_task(self._repeat(config.compact_hash_check_time_s, True), name="compaction hash check")

    async def find_difference(self, timeout_s: float) -> str:
        """Compares this member's hash of the store with each peer's hash, at startup.

        Returns an error message if a peer's hash differs, otherwise an empty string. A peer has `timeout_s` to answer,
        plus twice the time that this member took to compute its own hash.
        """
        _log.info("starting initial corruption check", **{"local-member-id": f"{self._member.member_id:x}"})
        loop = asyncio.get_running_loop()
        began_s = loop.time()
        own = await self._member.admin.hash_kv(0)
        timeout_s += 2 * (loop.time() - began_s)
        for member_id, theirs in (await self._fetch_peer_hashes(own.revision, timeout_s)).items():
            if theirs.compacted_revision == own.compacted_revision and theirs.hash != own.hash:
                return (
                    f"{self._member.member_id:x} found data inconsistency with peers: {member_id:x} has a different "
                    f"history up to revision {own.revision}; find out which is correct and replace the other"
                )
        return ""

    async def _repeat(self, pause_s: float, is_of_compaction: bool) -> None:
        while True:
            await asyncio.sleep(pause_s)
            if not self._member.is_leader or self._member.admin_state.alarms.is_corrupt:
                continue
            try:
                await self._compare(is_of_compaction)
            except CoreError as error:
                _log.warning("corruption check failed", error=error.text)

    async def _compare(self, is_of_compaction: bool) -> None:
        admin = self._member.admin
        if not is_of_compaction:
            await self._compare_hash(await admin.hash_kv(await admin.read_index()))
            return
        _log.info("starting compact hash check", **{"local-member-id": f"{self._member.member_id:x}"})
        own = admin.last_compaction_hash()
        if own is not None:
            await self._compare_hash(own)
        _log.info("finished compaction hash check", **{"number-of-hashes-checked": 0 if own is None else 1})

    async def _compare_hash(self, own: KvHash) -> None:
        admin = self._member.admin
        hashes = {int(self._member.member_id): own.hash}
        for member_id, theirs in (await self._fetch_peer_hashes(own.revision, HASH_TIMEOUT_S)).items():
            if theirs.compacted_revision == own.compacted_revision:
                hashes[member_id] = theirs.hash
        for member_id in mismatched_members(hashes):
            _log.error("found hash mismatch", **{"mismatched-member-id": f"{member_id:x}"}, revision=own.revision)
            await admin.activate_alarm(member_id, ALARM_CORRUPT)

    async def _fetch_peer_hashes(self, revision: int, timeout_s: float) -> dict[int, KvHash]:
        """Requests each peer's hash at `revision`. Returns the hashes of the peers that answered, by member id."""
        dialer = Dialer(peer_tls_of(self._config))
        others = [one for one in self._member.admin.members() if one.member_id != self._member.member_id]
        async with asyncio.TaskGroup() as group:
            asked = {
                one.member_id: group.create_task(_fetch_hash(dialer, one.peer_urls, revision, timeout_s))
                for one in others
            }
        answers = {member_id: task.result() for member_id, task in asked.items()}
        return {member_id: answer for member_id, answer in answers.items() if answer is not None}


async def _fetch_hash(dialer: Dialer, urls: tuple[str, ...], revision: int, timeout_s: float) -> KvHash | None:
    for url in urls:
        try:
            _, body = await request_peer(dialer, url, f"{HASH_PATH}?revision={revision}", timeout_s)
            fields = json.loads(body)
            return KvHash(int(fields["hash"]), int(fields["hash_revision"]), int(fields["compact_revision"]))
        except (PeerRequestFailed, ValueError, KeyError, TypeError) as error:
            about = {"requested-revision": revision, "remote-peer-endpoint": url}
            _log.warning("failed hash kv request", **about, error=str(error))
    return None
