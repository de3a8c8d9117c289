"""The replicated member list: the ids, names and URLs of the members, and the cluster version.

It is stored in three tables, in etcd's format:

- MEMBERS: a JSON record for each hexadecimal member id.
- MEMBERS_REMOVED: the ids of removed members.
- CLUSTER: the cluster version and the state of a downgrade.

Invariants:
1. The tables equal the state in memory. The exception is a new cluster, whose MEMBERS table stays empty until the
   member list first changes.
2. The id of a removed member is never used again.
3. Every member validates a membership change when it applies the log entry, and skips an invalid change.

Source: etcd server/etcdserver/api/membership, server/storage/schema/membership.go.
"""

import json
from collections.abc import Sequence
from hashlib import sha1
from typing import Final, final

from etcdcore.errors import (
    CoreError,
    EngineCorrupt,
    MemberExists,
    MemberNotFound,
    NotLearner,
    PeerUrlsExist,
    TooManyLearners,
)
from etcdcore.mvcc.engine import CLUSTER, MEMBERS, MEMBERS_REMOVED, Engine

_CLUSTER_VERSION: Final = b"clusterVersion"
_DOWNGRADE: Final = b"downgrade"


@final
class ClusterMember:
    """An immutable entry of the cluster's member list. `name` is empty until the member has started once."""

    __slots__ = ("client_urls", "is_learner", "member_id", "name", "peer_urls")

    def __init__(
        self, member_id: int, name: str, peer_urls: Sequence[str], client_urls: Sequence[str], is_learner: bool
    ) -> None:
        self.member_id: Final = member_id
        self.name: Final = name
        self.peer_urls: Final = tuple(peer_urls)
        self.client_urls: Final = tuple(client_urls)
        self.is_learner: Final = is_learner

    @property
    def is_started(self) -> bool:
        return self.name != ""

    def fields(self) -> tuple[int, str, tuple[str, ...], tuple[str, ...], bool]:
        return (self.member_id, self.name, self.peer_urls, self.client_urls, self.is_learner)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ClusterMember) and self.fields() == other.fields()

    def __hash__(self) -> int:
        return hash(self.fields())

    def __repr__(self) -> str:
        return f"ClusterMember{self.fields()!r}"


def derive_member_id(peer_urls: Sequence[str], token: str, now_s: int | None = None) -> int:
    """Derives a member id from the peer URLs and the cluster token, as etcd does.

    For a member that is added to a running cluster, the current time `now_s` is hashed too.
    """
    text = "".join(sorted(peer_urls)) + token + ("" if now_s is None else str(now_s))
    return int.from_bytes(sha1(text.encode()).digest()[:8], "big")


def derive_cluster_id(member_ids: Sequence[int]) -> int:
    """Derives the cluster id from the ids of the initial members, as etcd does."""
    data = b"".join(member_id.to_bytes(8, "big") for member_id in sorted(member_ids))
    return int.from_bytes(sha1(data).digest()[:8], "big")


@final
class Members:
    """The cluster's member list, loaded from the storage engine.

    In a new cluster, the engine holds no members yet and no log entry adds them, so the list starts as
    `initial_members`. The first change of the list writes all members to the engine. From then on, snapshots include
    the list.
    """

    __slots__ = ("_engine", "_is_written", "cluster_version", "downgrade_target", "members", "removed")

    def __init__(self, engine: Engine, initial_members: Sequence[ClusterMember]) -> None:
        self._engine: Final = engine
        self.members: Final[dict[int, ClusterMember]] = {}
        self.removed: Final[set[int]] = {int(key, 16) for key, _ in engine.scan(MEMBERS_REMOVED, b"", b"")}
        for key, data in engine.scan(MEMBERS, b"", b""):
            member_id = int(key, 16)
            self.members[member_id] = decode_member(member_id, data)
        self._is_written = bool(self.members or self.removed)
        if not self._is_written:
            for member in initial_members:
                self.members[member.member_id] = member
        version = engine.get(CLUSTER, _CLUSTER_VERSION)
        self.cluster_version = "" if version is None else version.decode()
        """The cluster version, such as 3.6.0. It is empty until the members have agreed on one."""
        self.downgrade_target = _decode_downgrade(engine.get(CLUSTER, _DOWNGRADE))
        """The target version of the downgrade in progress, or empty."""

    def listed(self) -> list[ClusterMember]:
        """Returns the members, sorted by id."""
        return [self.members[member_id] for member_id in sorted(self.members)]

    def voters(self) -> list[ClusterMember]:
        return [member for member in self.listed() if not member.is_learner]

    # These checks run before a change enters the log, and again at apply.

    def check_add(self, added: ClusterMember, learners_max: int) -> CoreError | None:
        """Returns an error if the member cannot be added, otherwise None.

        The errors are MemberNotFound (the id belongs to a removed member), MemberExists, PeerUrlsExist and
        TooManyLearners.
        """
        if added.member_id in self.removed:
            return MemberNotFound()
        if added.member_id in self.members:
            return MemberExists()
        if self._is_taken(added.peer_urls, 0):
            return PeerUrlsExist()
        learners = sum(1 for member in self.members.values() if member.is_learner)
        return TooManyLearners() if added.is_learner and learners + 1 > learners_max else None

    def check_promote(self, member_id: int) -> CoreError | None:
        """Returns MemberNotFound or NotLearner if the member cannot be promoted, otherwise None."""
        member = self.members.get(member_id)
        if member is None:
            return MemberNotFound()
        return None if member.is_learner else NotLearner()

    def check_remove(self, member_id: int) -> CoreError | None:
        """Returns MemberNotFound if there is no such member, otherwise None."""
        return None if member_id in self.members else MemberNotFound()

    def check_update(self, member_id: int, peer_urls: Sequence[str]) -> CoreError | None:
        """Returns MemberNotFound or PeerUrlsExist if the member cannot get these URLs, otherwise None."""
        if member_id not in self.members:
            return MemberNotFound()
        return PeerUrlsExist() if self._is_taken(peer_urls, member_id) else None

    def _is_taken(self, peer_urls: Sequence[str], except_id: int) -> bool:
        taken = {url for member in self.members.values() if member.member_id != except_id for url in member.peer_urls}
        return any(url in taken for url in peer_urls)

    # The checks of `--strict-reconfig-check`, which only the leader makes.

    def can_add_voter(self) -> bool:
        """Returns True if the voters that have started would still be a quorum after a new, unstarted voter is added.

        A cluster of one member may always add a second member.
        """
        voters = self.voters()
        started = sum(1 for member in voters if member.is_started)
        count = len(voters) + 1
        return (started == 1 and count == 2) or started >= count // 2 + 1

    def can_promote(self) -> bool:
        """Returns True if the voters that have started would be a quorum after a running learner becomes a voter."""
        voters = self.voters()
        started = sum(1 for member in voters if member.is_started) + 1
        return started >= (len(voters) + 1) // 2 + 1

    def can_remove(self, member_id: int) -> bool:
        """Returns True if the started voters would still be a quorum without this member."""
        others = [member for member in self.voters() if member.member_id != member_id]
        return sum(1 for member in others if member.is_started) >= len(others) // 2 + 1

    # Changes.

    def add(self, added: ClusterMember) -> None:
        self._put(added)

    def remove(self, member_id: int) -> None:
        self._write_initial_members()
        del self.members[member_id]
        self.removed.add(member_id)
        self._engine.delete(MEMBERS, _key(member_id))
        self._engine.put(MEMBERS_REMOVED, _key(member_id), b"removed")

    def promote(self, member_id: int) -> None:
        member = self.members[member_id]
        self._put(ClusterMember(member_id, member.name, member.peer_urls, member.client_urls, False))

    def update(self, member_id: int, peer_urls: Sequence[str]) -> None:
        member = self.members[member_id]
        self._put(ClusterMember(member_id, member.name, peer_urls, member.client_urls, member.is_learner))

    def set_attributes(self, member_id: int, name: str, client_urls: Sequence[str]) -> None:
        """Sets a member's name and client URLs. Does nothing if the member has been removed."""
        member = self.members.get(member_id)
        if member is not None:
            self._put(ClusterMember(member_id, name, member.peer_urls, client_urls, member.is_learner))

    def set_cluster_version(self, version: str) -> None:
        self.cluster_version = version
        self._engine.put(CLUSTER, _CLUSTER_VERSION, version.encode())

    def set_downgrade(self, target_version: str) -> None:
        self.downgrade_target = target_version
        data = {"target-version": target_version, "enabled": target_version != ""}
        self._engine.put(CLUSTER, _DOWNGRADE, _to_json(data))

    def _put(self, member: ClusterMember) -> None:
        self._write_initial_members()
        self.members[member.member_id] = member
        self._engine.put(MEMBERS, _key(member.member_id), encode_member(member))

    def _write_initial_members(self) -> None:
        if not self._is_written:
            self._is_written = True
            for member in self.members.values():
                self._engine.put(MEMBERS, _key(member.member_id), encode_member(member))

    def check_invariants(self) -> None:
        stored = {int(key, 16): decode_member(int(key, 16), data) for key, data in self._engine.scan(MEMBERS, b"", b"")}
        assert stored == self.members or (not stored and not self._is_written)  # Invariant 1.
        assert not self.removed & set(self.members)  # Invariant 2.


def encode_member(member: ClusterMember) -> bytes:
    """Encodes a member as etcd's JSON. `isLearner`, `name` and `clientURLs` are omitted if they are false or empty."""
    data: dict[str, object] = {"id": member.member_id, "peerURLs": list(member.peer_urls)}
    if member.is_learner:
        data["isLearner"] = True
    if member.name:
        data["name"] = member.name
    if member.client_urls:
        data["clientURLs"] = list(member.client_urls)
    return _to_json(data)


def decode_member(member_id: int, data: bytes) -> ClusterMember:
    """Decodes a member from etcd's JSON. Raises EngineCorrupt."""
    try:
        fields = json.loads(data)
        return ClusterMember(
            member_id,
            str(fields.get("name", "")),
            [str(url) for url in fields.get("peerURLs") or ()],
            [str(url) for url in fields.get("clientURLs") or ()],
            bool(fields.get("isLearner", False)),
        )
    except (ValueError, AttributeError, TypeError) as error:
        raise EngineCorrupt(f"member {member_id:x} is recorded as {data!r}") from error


def _decode_downgrade(data: bytes | None) -> str:
    if data is None:
        return ""
    fields = json.loads(data)
    return str(fields["target-version"]) if fields["enabled"] else ""


def _to_json(data: dict[str, object]) -> bytes:
    """Encodes JSON as Go does: without spaces, and with &, < and > escaped."""
    text = json.dumps(data, separators=(",", ":"), ensure_ascii=False)
    return text.replace("&", "\\u0026").replace("<", "\\u003c").replace(">", "\\u003e").encode()


def _key(member_id: int) -> bytes:
    return b"%x" % member_id
