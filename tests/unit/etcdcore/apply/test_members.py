"""Tests the replicated member table (docs/etcd-api.md#members)."""

import json

import pytest

from etcdcore.apply.members import (
    ClusterMember,
    Members,
    decode_member,
    derive_cluster_id,
    derive_member_id,
    encode_member,
)
from etcdcore.errors import EngineCorrupt, MemberExists, MemberNotFound, NotLearner, PeerUrlsExist, TooManyLearners
from etcdcore.mvcc.engine import CLUSTER, MEMBERS, MEMBERS_REMOVED
from etcdcore.storage.memory_engine import MemoryEngine

INITIAL_MEMBER = ClusterMember(0x8E9E05C52164694D, "default", ("http://localhost:2380",), (), False)


def _other(member_id: int, is_learner: bool = False, name: str = "", url: str = "") -> ClusterMember:
    return ClusterMember(member_id, name, (url or f"http://m{member_id}:2380",), (), is_learner)


def test_ids_are_derived_as_etcd_derives_them() -> None:
    """The expected ids are those that etcd logs when it starts with default settings."""
    member_id = derive_member_id(["http://localhost:2380"], "etcd-cluster")
    assert (member_id, derive_cluster_id([member_id])) == (0x8E9E05C52164694D, 0xCDF818194E3A8C32)
    assert derive_member_id(["b", "a"], "t") == derive_member_id(["a", "b"], "t")
    assert derive_member_id(["a"], "", 5) == derive_member_id(["a"], "5") != derive_member_id(["a"], "", 6)
    assert derive_cluster_id([1, 2]) == derive_cluster_id([2, 1])


def test_a_member_is_stored_as_json_in_gos_format() -> None:
    member = ClusterMember(255, "n<1>", ("http://a:1",), ("http://a:2", "http://b:2"), True)
    assert encode_member(member) == (
        b'{"id":255,"peerURLs":["http://a:1"],"isLearner":true,"name":"n\\u003c1\\u003e",'
        b'"clientURLs":["http://a:2","http://b:2"]}'
    )
    assert decode_member(255, encode_member(member)) == member
    assert encode_member(_other(7)) == b'{"id":7,"peerURLs":["http://m7:2380"]}'
    with pytest.raises(EngineCorrupt):
        decode_member(7, b"{")


def test_the_initial_member_is_listed_at_once_but_stored_only_with_the_first_change() -> None:
    engine = MemoryEngine()
    members = Members(engine, [INITIAL_MEMBER])
    assert members.listed() == [INITIAL_MEMBER]
    assert engine.scan(MEMBERS, b"", b"") == []
    members.check_invariants()
    members.add(_other(5, is_learner=True))
    assert [key for key, _ in engine.scan(MEMBERS, b"", b"")] == [b"5", b"8e9e05c52164694d"]
    again = Members(engine, [ClusterMember(1, "wrong", ("x",), (), False)])
    assert again.listed() == members.listed()


def test_duplicate_ids_duplicate_urls_and_too_many_learners_are_refused() -> None:
    members = Members(MemoryEngine(), [INITIAL_MEMBER])
    members.add(_other(5, is_learner=True))
    assert members.check_add(_other(5), 1) == MemberExists()
    assert members.check_add(_other(6, url="http://localhost:2380"), 1) == PeerUrlsExist()
    assert members.check_add(_other(6, is_learner=True), 1) == TooManyLearners()
    assert members.check_add(_other(6, is_learner=True), 2) is None
    assert members.check_add(_other(6), 1) is None


def test_the_id_of_a_removed_member_cannot_be_reused() -> None:
    engine = MemoryEngine()
    members = Members(engine, [INITIAL_MEMBER])
    members.add(_other(5))
    members.remove(5)
    assert members.check_add(_other(5), 1) == MemberNotFound()
    assert members.check_remove(5) == MemberNotFound()
    assert engine.get(MEMBERS_REMOVED, b"5") == b"removed"
    assert Members(engine, [INITIAL_MEMBER]).removed == {5}
    members.check_invariants()


def test_only_a_learner_can_be_promoted() -> None:
    members = Members(MemoryEngine(), [INITIAL_MEMBER])
    members.add(_other(5, is_learner=True))
    assert members.check_promote(INITIAL_MEMBER.member_id) == NotLearner()
    assert members.check_promote(6) == MemberNotFound()
    assert members.check_promote(5) is None
    members.promote(5)
    assert [member.member_id for member in members.voters()] == [5, INITIAL_MEMBER.member_id]
    members.check_invariants()


def test_an_update_cannot_take_the_peer_url_of_another_member() -> None:
    members = Members(MemoryEngine(), [INITIAL_MEMBER])
    members.add(_other(5))
    assert members.check_update(5, ["http://localhost:2380"]) == PeerUrlsExist()
    assert members.check_update(6, ["x"]) == MemberNotFound()
    assert members.check_update(5, ["http://m5:2380"]) is None, "a member may keep its own URL"
    members.update(5, ["http://new:1"])
    assert members.members[5].peer_urls == ("http://new:1",)


def test_attributes_are_set_only_for_current_members() -> None:
    members = Members(MemoryEngine(), [INITIAL_MEMBER])
    members.add(_other(5))
    members.set_attributes(5, "five", ["http://c:1"])
    members.set_attributes(6, "six", [])
    assert (members.members[5].name, members.members[5].client_urls) == ("five", ("http://c:1",))
    assert 6 not in members.members


@pytest.mark.parametrize(
    ("started", "unstarted", "can_add", "can_promote"),
    [
        (1, 0, True, True),
        (1, 1, False, True),
        (2, 0, True, True),
        (2, 1, False, True),
        (1, 2, False, False),
        (3, 0, True, True),
    ],
)
def test_the_strict_reconfig_check_counts_only_started_members(
    started: int, unstarted: int, can_add: bool, can_promote: bool
) -> None:
    """The started members must remain a quorum after a voter is added. Growing from one voter to two is exempt."""
    members = Members(MemoryEngine(), ())
    for member_id in range(1, started + 1):
        members.add(_other(member_id, name=f"m{member_id}"))
    for member_id in range(10, 10 + unstarted):
        members.add(_other(member_id))
    assert (members.can_add_voter(), members.can_promote()) == (can_add, can_promote)


def test_the_only_voter_cannot_be_removed() -> None:
    members = Members(MemoryEngine(), [INITIAL_MEMBER])
    assert not members.can_remove(INITIAL_MEMBER.member_id)
    members.add(_other(5, name="five"))
    assert members.can_remove(INITIAL_MEMBER.member_id)


def test_versions_are_stored_as_etcd_stores_them() -> None:
    engine = MemoryEngine()
    members = Members(engine, [INITIAL_MEMBER])
    assert (members.cluster_version, members.downgrade_target) == ("", "")
    members.set_cluster_version("3.6.0")
    members.set_downgrade("3.5.0")
    assert engine.get(CLUSTER, b"clusterVersion") == b"3.6.0"
    stored = engine.get(CLUSTER, b"downgrade")
    assert stored is not None and json.loads(stored) == {"target-version": "3.5.0", "enabled": True}
    again = Members(engine, [INITIAL_MEMBER])
    assert (again.cluster_version, again.downgrade_target) == ("3.6.0", "3.5.0")
    members.set_downgrade("")
    assert Members(engine, [INITIAL_MEMBER]).downgrade_target == ""
