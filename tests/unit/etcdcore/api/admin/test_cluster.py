"""Tests the Cluster service (docs/etcd-api.md#members). integration/etcd/admin compares it with a real etcd."""

from pathlib import Path

import pytest

from etcdcore.api.admin.cluster import PEER_URLS_MAX, PREFIX
from etcdcore.pb import rpc_pb2 as pb
from tests.unit.etcdcore.api.harness import Client, Refused, serving
from tests.unit.etcdcore.member.fakes import on_loop


async def add(client: Client, *urls: str) -> pb.MemberAddResponse:
    request = pb.MemberAddRequest(peerURLs=urls, isLearner=True)
    return await client.call(PREFIX + "MemberAdd", request, pb.MemberAddResponse)


@on_loop
async def test_response_headers_have_cluster_id_member_id_and_term_but_no_revision(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        listed = await client.call(
            PREFIX + "MemberList", pb.MemberListRequest(linearizable=True), pb.MemberListResponse
        )
        member = client.services.member
        header = listed.header
        assert (header.cluster_id, header.member_id) == (member.cluster_id, member.member_id)
        assert (header.raft_term, header.revision) == (member.term, 0)
        assert [(shown.ID, shown.name, shown.isLearner) for shown in listed.members] == [
            (member.member_id, "default", False)
        ]


@on_loop
async def test_a_learner_can_be_added_updated_and_removed(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        added = await add(client, "http://b:1", "http://a:1")
        assert (list(added.member.peerURLs), added.member.isLearner) == (["http://a:1", "http://b:1"], True)
        assert len(added.members) == 2
        update = pb.MemberUpdateRequest(ID=added.member.ID, peerURLs=["http://c:1"])
        updated = await client.call(PREFIX + "MemberUpdate", update, pb.MemberUpdateResponse)
        assert ["http://c:1"] in [list(shown.peerURLs) for shown in updated.members]
        remove = pb.MemberRemoveRequest(ID=added.member.ID)
        removed = await client.call(PREFIX + "MemberRemove", remove, pb.MemberRemoveResponse)
        assert len(removed.members) == 1
        with pytest.raises(Refused, match="member not found"):
            await client.call(PREFIX + "MemberRemove", remove, pb.MemberRemoveResponse)


@pytest.mark.parametrize(
    "urls",
    [(), ("",), ("a:1",), ("http://a",), ("http://a:1/",), ("http://a:1/p",), ("ftp://a:1",), ("http://a:1", "x")],
)
@on_loop
async def test_invalid_peer_urls_are_refused(tmp_path: Path, urls: tuple[str, ...]) -> None:
    async with serving(tmp_path) as client:
        with pytest.raises(Refused, match="given member URLs are invalid"):
            await add(client, *urls)


@on_loop
async def test_an_empty_or_too_long_list_of_peer_urls_is_refused(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        urls = [f"http://a:{port}" for port in range(1, PEER_URLS_MAX + 2)]
        with pytest.raises(Refused, match="given member URLs are invalid"):
            await add(client, *urls)
        for wrong in (urls, []):
            update = pb.MemberUpdateRequest(ID=client.services.member.member_id, peerURLs=wrong)
            with pytest.raises(Refused, match="given member URLs are invalid"):
                await client.call(PREFIX + "MemberUpdate", update, pb.MemberUpdateResponse)


@on_loop
async def test_adding_a_voter_is_refused_if_the_cluster_would_lose_its_quorum(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        request = pb.MemberAddRequest(peerURLs=["http://a:1"])
        with pytest.raises(Refused, match="unhealthy cluster"):
            await client.call(PREFIX + "MemberAdd", request, pb.MemberAddResponse)
