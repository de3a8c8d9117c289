"""Tests the member ids and the cluster id of initial members and of joining members."""

from dataclasses import replace
from pathlib import Path
from typing import Final

import pytest

from etcdcore import MemberConfig
from etcdcore.config.errors import ConfigError
from etcdcore.config.initial_cluster import InitialMember, JoinedCluster, KnownMember
from etcdcore.member.state.identity import new_identity, read_identity
from etcdcore.raft.messages import ConfState
from etcdcore.types import MemberId

INITIAL_MEMBERS: Final = tuple(
    InitialMember(f"infra{number}", (f"http://127.0.0.1:{number}2380",)) for number in (1, 2, 3)
)
IDS: Final = (MemberId(0x8211F1D0F64F3269), MemberId(0x91BC3C398FB3C146), MemberId(0xFD422379FDA50E48))


def _config(name: str) -> MemberConfig:
    return MemberConfig(Path("nowhere"), name=name, cluster_token="etcd-cluster-1", founders=INITIAL_MEMBERS)


def test_initial_members_derive_the_same_ids_as_in_etcd() -> None:
    """The ids are those of the Procfile cluster in etcd's documentation."""
    identities = [new_identity(_config(initial.name)) for initial in INITIAL_MEMBERS]
    assert tuple(identity.member_id for identity in identities) == IDS
    assert {identity.cluster_id for identity in identities} == {0xEF37AD9DC622A7C4}
    assert {identity.first_configuration() for identity in identities} == {ConfState(IDS)}
    assert {identity.members for identity in identities} == {identities[0].members}


def test_the_stored_identity_overrides_a_changed_configuration() -> None:
    identity = new_identity(_config("infra2"))
    again = read_identity(identity.encode(), MemberConfig(Path("nowhere"), name="other"))
    assert (again.member_id, again.cluster_id, again.members) == (IDS[1], identity.cluster_id, identity.members)
    assert again.first_configuration() == identity.first_configuration()


def test_a_joining_member_knows_its_peers_but_has_no_raft_configuration() -> None:
    known = (KnownMember(7, "", ("http://b:2380",)), KnownMember(5, "a", ("http://a:2380",), ("http://a:2379",)))
    config = replace(_config("b"), founders=(), joined=JoinedCluster(99, 7, known))
    for identity in (new_identity(config), read_identity(new_identity(config).encode(), config)):
        assert (identity.member_id, identity.cluster_id, identity.first_configuration()) == (7, 99, ConfState())
        assert [(member.member_id, member.name) for member in identity.members] == [(5, "a"), (7, "")]


def test_an_invalid_initial_cluster_is_refused() -> None:
    with pytest.raises(ConfigError, match="must name 'elsewhere', this member, once"):
        new_identity(_config("elsewhere"))
    initial_members = (*INITIAL_MEMBERS, InitialMember("infra4", INITIAL_MEMBERS[0].peer_urls))
    with pytest.raises(ConfigError, match="the same peer URLs"):
        new_identity(replace(_config("infra1"), founders=initial_members))
