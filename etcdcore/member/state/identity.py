"""A member's identity: its id, its cluster's id and the members known at its first start.

The identity is derived once and kept in the metadata of the write-ahead log:

    member id u64 LE | cluster id u64 LE | kind u8 | known members, a line of JSON each

A member that began as a cluster of one stores only the two ids, and takes its name and URLs from its settings.

Invariants:
1. All initial members of a cluster derive the same ids, the same member table and the same first configuration.
2. A member that joins a running cluster has no configuration until it receives the leader's snapshot.
"""

import json
import struct
from typing import Final, final

from etcdcore.apply.members import ClusterMember, decode_member, derive_cluster_id, derive_member_id, encode_member
from etcdcore.config.errors import ConfigError
from etcdcore.config.settings import MemberConfig
from etcdcore.raft.messages import ConfState
from etcdcore.types import MemberId

METADATA: Final = struct.Struct("<QQ")
"""The fixed start of the log's metadata: the member id and the cluster id."""
_INITIAL: Final = 0
_JOINED: Final = 1


@final
class Identity:
    """The ids of a member and its cluster.

    `members` lists the members known at the first start, and is used until the store has its own list.
    """

    __slots__ = ("cluster_id", "is_joining", "member_id", "members")

    def __init__(
        self, member_id: int, cluster_id: int, members: tuple[ClusterMember, ...], is_joining: bool = False
    ) -> None:
        self.member_id: Final = MemberId(member_id)
        self.cluster_id: Final = cluster_id
        self.members: Final = members
        self.is_joining: Final = is_joining

    def first_configuration(self) -> ConfState:
        """Returns Raft's configuration before the first log entry."""
        if self.is_joining:
            return ConfState()  # invariant 2
        return ConfState(
            tuple(MemberId(member.member_id) for member in self.members if not member.is_learner),
            tuple(MemberId(member.member_id) for member in self.members if member.is_learner),
        )

    def encode(self) -> bytes:
        ids = METADATA.pack(self.member_id, self.cluster_id)
        if len(self.members) == 1 and not self.is_joining:
            return ids
        kind = _JOINED if self.is_joining else _INITIAL
        return ids + bytes((kind,)) + b"\n".join(encode_member(member) for member in self.members)


def new_identity(config: MemberConfig) -> Identity:
    """Derives the identity of a member with a new data directory. Raises ConfigError."""
    joined = config.joined
    if joined is not None:
        known = [
            ClusterMember(member.member_id, member.name, member.peer_urls, member.client_urls, member.is_learner)
            for member in joined.members
        ]
        return Identity(joined.member_id, joined.cluster_id, _sorted(known), True)
    if not config.founders:
        initial = _initial_member(config.name, config.peer_urls, config)
        return Identity(initial.member_id, derive_cluster_id([initial.member_id]), (initial,))
    initial_members = [
        _initial_member(initial.name, initial.peer_urls, config, initial.is_learner) for initial in config.founders
    ]
    member_ids = {initial.member_id: initial.name for initial in initial_members}
    if len(member_ids) < len(initial_members):
        raise ConfigError("two members of the initial cluster have the same peer URLs; each needs its own")
    own = [initial for initial in initial_members if initial.name == config.name]
    if len(own) != 1:
        names = ", ".join(initial.name for initial in initial_members)
        raise ConfigError(f"the initial cluster must name {config.name!r}, this member, once; it has {names}")
    return Identity(
        own[0].member_id, derive_cluster_id(list(member_ids)) ^ config.founders[0].salt, _sorted(initial_members)
    )


def read_identity(metadata: bytes, config: MemberConfig) -> Identity:
    """Decodes the identity from the metadata of an existing log."""
    member_id, cluster_id = METADATA.unpack_from(metadata)
    if len(metadata) == METADATA.size:
        return Identity(member_id, cluster_id, (ClusterMember(member_id, config.name, config.peer_urls, (), False),))
    lines = metadata[METADATA.size + 1 :].split(b"\n")
    members = tuple(decode_member(int(json.loads(line)["id"]), line) for line in lines)
    return Identity(member_id, cluster_id, members, metadata[METADATA.size] == _JOINED)


def _initial_member(
    name: str, peer_urls: tuple[str, ...], config: MemberConfig, is_learner: bool = False
) -> ClusterMember:
    return ClusterMember(derive_member_id(peer_urls, config.cluster_token), name, peer_urls, (), is_learner)


def _sorted(members: list[ClusterMember]) -> tuple[ClusterMember, ...]:
    by_id = {member.member_id: member for member in members}
    return tuple(by_id[member_id] for member_id in sorted(by_id))
