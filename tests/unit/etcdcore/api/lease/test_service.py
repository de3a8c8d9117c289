"""Tests the Lease service: granting, renewing, revoking and expiring leases (docs/etcd-api.md#leases)."""

import asyncio
import time
from pathlib import Path

import pytest

from etcdcore.api.kv.service import PUT, RANGE
from etcdcore.api.lease.service import (
    GRANT,
    KEEP_ALIVE,
    KEEP_ALIVES_WAITING_MAX,
    LEASES,
    REVOKE,
    TIME_TO_LIVE,
    decode_lease_id,
)
from etcdcore.api.settings import ApiSettings
from etcdcore.apply.commands import LeaseGrant, LeaseRevoke
from etcdcore.member.leader_calls import PAUSE_TICKS
from etcdcore.member.ports import Clock
from etcdcore.pb import rpc_pb2 as pb
from tests.unit.etcdcore.api.harness import Client, Refused, client_of, serving
from tests.unit.etcdcore.member.ensemble import SLOW_ELECTIONS, ensemble
from tests.unit.etcdcore.member.fakes import decide, on_loop
from tests.unit.etcdcore.storage.fakes import FaultyFileOps
from tests.waiting import until


async def grant(client: Client, ttl_s: int, lease_id: int = 0) -> pb.LeaseGrantResponse:
    return await client.call(GRANT, pb.LeaseGrantRequest(TTL=ttl_s, ID=lease_id), pb.LeaseGrantResponse)


async def attach(client: Client, key: bytes, lease_id: int) -> None:
    await client.call(PUT, pb.PutRequest(key=key, value=b"v", lease=lease_id), pb.PutResponse)


async def keys(client: Client) -> list[bytes]:
    found = await client.call(RANGE, pb.RangeRequest(key=b"\0", range_end=b"\0"), pb.RangeResponse)
    return [pair.key for pair in found.kvs]


@on_loop
async def test_a_grant_without_an_id_gets_a_new_positive_id_and_at_least_the_minimum_ttl(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        first, second = await grant(client, 1), await grant(client, -5)
        assert first.ID > 0 and second.ID > 0 and first.ID != second.ID
        assert (first.TTL, second.TTL, first.header.revision) == (2, 2, 1)


@on_loop
async def test_a_grant_with_an_existing_id_or_an_excessive_ttl_is_refused(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        assert (await grant(client, 100, -7)).ID == -7
        for ttl_s, lease_id, refusal in (
            (100, -7, (9, "etcdserver: lease already exists")),
            (9_000_000_001, 8, (11, "etcdserver: too large lease TTL")),
        ):
            with pytest.raises(Refused) as refused:
                await grant(client, ttl_s, lease_id)
            assert (refused.value.code, refused.value.text) == refusal


@on_loop
async def test_a_revocation_deletes_the_keys_in_one_revision(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        granted = await grant(client, 100)
        for key in (b"b", b"a"):
            await attach(client, key, granted.ID)
        revoked = await client.call(REVOKE, pb.LeaseRevokeRequest(ID=granted.ID), pb.LeaseRevokeResponse)
        assert (revoked.header.revision, await keys(client)) == (4, [])
        with pytest.raises(Refused) as refused:
            await client.call(REVOKE, pb.LeaseRevokeRequest(ID=granted.ID), pb.LeaseRevokeResponse)
        assert (refused.value.code, refused.value.text) == (5, "etcdserver: requested lease not found")


@on_loop
async def test_renewals_are_answered_in_order_and_a_missing_lease_has_ttl_zero(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        long, short = await grant(client, 100), await grant(client, 50)
        stream = client.open(KEEP_ALIVE)
        for lease_id in (long.ID, 999, short.ID, long.ID):
            stream.write(pb.LeaseKeepAliveRequest(ID=lease_id))
        answers = [await stream.read(pb.LeaseKeepAliveResponse) for _ in range(4)]
        assert [(one.ID, one.TTL) for one in answers] == [(long.ID, 100), (999, 0), (short.ID, 50), (long.ID, 100)]
        stream.listener.input_ended()
        with pytest.raises(EOFError):
            await stream.read(pb.LeaseKeepAliveResponse)


@on_loop
async def test_a_renewal_does_not_wait_for_a_stalled_disk(tmp_path: Path) -> None:
    """This matches etcd 3.7, where a renewal does not wait for the log to be applied."""
    disk = FaultyFileOps()
    async with serving(tmp_path, ApiSettings(request_timeout_s=2.0), disk) as client:
        granted = await grant(client, 100)
        disk.gate.clear()
        try:
            with pytest.raises(Refused, match="request timed out"):
                await attach(client, b"k", granted.ID)
            stream = client.open(KEEP_ALIVE)
            stream.write(pb.LeaseKeepAliveRequest(ID=granted.ID))
            assert (await stream.read(pb.LeaseKeepAliveResponse)).TTL == 100
        finally:
            disk.gate.set()


@on_loop
async def test_renewals_queue_up_to_a_limit_while_the_client_does_not_read(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        granted = await grant(client, 100)
        stream = client.open(KEEP_ALIVE)
        stream.set_writable(False)
        for _ in range(3):
            stream.write(pb.LeaseKeepAliveRequest(ID=granted.ID))
        assert await stream.is_silent()
        stream.set_writable(True)
        assert [(await stream.read(pb.LeaseKeepAliveResponse)).TTL for _ in range(3)] == [100] * 3
        stream.set_writable(False)
        for _ in range(KEEP_ALIVES_WAITING_MAX + 1):
            stream.write(pb.LeaseKeepAliveRequest(ID=granted.ID))
        with pytest.raises(Refused) as refused:
            await stream.read(pb.LeaseKeepAliveResponse)
        assert refused.value.code == 8


@on_loop
async def test_a_renewal_of_an_expired_lease_waits_until_the_lease_is_revoked(tmp_path: Path) -> None:
    async with serving(tmp_path, ApiSettings(lease_ttl_min_s=1)) as client:
        granted = await grant(client, 1)
        await attach(client, b"k", granted.ID)
        member = client.services.member
        member.lessor.leases[granted.ID].deadline_ms = 0
        stream = client.open(KEEP_ALIVE)
        stream.write(pb.LeaseKeepAliveRequest(ID=granted.ID))
        stream.write(pb.LeaseKeepAliveRequest(ID=granted.ID))
        assert not stream.call.sent
        answer = await stream.read(pb.LeaseKeepAliveResponse)
        assert (answer.TTL, await keys(client)) == (0, [])
        assert (await stream.read(pb.LeaseKeepAliveResponse)).TTL == 0
        assert not client.services.leases.waiting


@on_loop
async def test_an_expired_lease_deletes_its_keys(tmp_path: Path) -> None:
    async with serving(tmp_path, ApiSettings(lease_ttl_min_s=1)) as client:
        granted = await grant(client, 1)
        await attach(client, b"k", granted.ID)
        await until(lambda: granted.ID not in client.services.member.lessor.leases)
        assert await keys(client) == []


@on_loop
async def test_time_to_live_reports_the_remaining_ttl_and_the_sorted_keys(tmp_path, monkeypatch):
    # The lessor's time never goes back, so real ticks cannot move it from a time in the future.
    now_ms = int((time.monotonic() + 3600) * 1000)
    monkeypatch.setattr(Clock, "now_ms", lambda _: now_ms)
    async with serving(tmp_path) as client:
        client.services.member.lessor.advance(now_ms)
        granted = await grant(client, 100)
        for key in (b"b", b"a"):
            await attach(client, key, granted.ID)

        async def time_to_live(lease_id: int, with_keys: bool) -> tuple[int, int, list[bytes]]:
            request = pb.LeaseTimeToLiveRequest(ID=lease_id, keys=with_keys)
            answer = await client.call(TIME_TO_LIVE, request, pb.LeaseTimeToLiveResponse)
            return answer.TTL, answer.grantedTTL, list(answer.keys)

        now_ms += 500
        assert await time_to_live(granted.ID, True) == (99, 100, [b"a", b"b"])
        assert await time_to_live(granted.ID, False) == (99, 100, [])
        assert await time_to_live(5, True) == (-1, 0, [])


@on_loop
async def test_leases_are_listed_by_expiry(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        ids = [(await grant(client, ttl_s)).ID for ttl_s in (300, 100, 200)]
        listed = await client.call(LEASES, pb.LeaseLeasesRequest(), pb.LeaseLeasesResponse)
        assert [one.ID for one in listed.leases] == [ids[1], ids[2], ids[0]]


def test_lease_ids_decode_as_with_the_generated_classes() -> None:
    for lease_id in (0, 1, 127, 128, 1 << 62, -1, -(1 << 63)):
        assert decode_lease_id(pb.LeaseRevokeRequest(ID=lease_id).SerializeToString()) == lease_id
    assert decode_lease_id(b"\x08\x01\x08\x02") == 2
    assert decode_lease_id(b"\x12\x01x") == 0


@on_loop
async def test_a_leader_that_was_paused_does_not_renew_leases_without_a_quorum(tmp_path: Path) -> None:
    """The other members elect a new leader during the pause.

    The old leader must not renew a lease, even if its timer ticks once before the request arrives.
    """
    async with ensemble(tmp_path, SLOW_ELECTIONS) as three:
        await decide(await three.leader(), LeaseGrant(7, 100))
        old = await three.leader()
        async with client_of(old) as client:
            three.isolated.add(old.config.name)
            time.sleep((PAUSE_TICKS + 1) * old.config.tick_ms / 1000)  # noqa: ASYNC251  # Pauses the member.
            before, after = client.open(KEEP_ALIVE), client.open(KEEP_ALIVE)
            before.write(pb.LeaseKeepAliveRequest(ID=7))
            old.tick()
            after.write(pb.LeaseKeepAliveRequest(ID=7))
            await decide(await three.leader(), LeaseRevoke(7))
            three.isolated.clear()
            for stream in (before, after):
                assert (await stream.read(pb.LeaseKeepAliveResponse)).TTL == 0


@on_loop
async def test_a_leader_reports_a_missing_lease_only_after_a_quorum_confirms_its_leadership(tmp_path: Path) -> None:
    """A newer leader may have granted the lease, and a client that receives TTL 0 abandons its lease permanently."""
    async with ensemble(tmp_path, SLOW_ELECTIONS) as three:
        await decide(await three.leader(), LeaseGrant(7, 100))
        old = await three.leader()
        async with client_of(old) as client:
            stream = client.open(KEEP_ALIVE)
            for lease_id in (7, 8, 7):
                stream.write(pb.LeaseKeepAliveRequest(ID=lease_id))
            assert [(await stream.read(pb.LeaseKeepAliveResponse)).TTL for _ in range(3)] == [100, 0, 100]
            three.isolated.add(old.config.name)
            stream.write(pb.LeaseKeepAliveRequest(ID=8))
            await decide(await three.leader(), LeaseGrant(8, 50))
            three.isolated.clear()
            assert (await stream.read(pb.LeaseKeepAliveResponse)).TTL == 50


@on_loop
async def test_a_lagging_member_lists_all_keys_of_a_lease(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SLOW_ELECTIONS) as three:
        leader = await three.leader()
        follower = next(member for member in three.members.values() if member is not leader)
        async with client_of(leader) as ahead, client_of(follower) as behind:
            three.isolated.add(follower.config.name)
            await grant(ahead, 100, 7)
            await attach(ahead, b"k", 7)
            asyncio.get_running_loop().call_soon(three.isolated.clear)
            request = pb.LeaseTimeToLiveRequest(ID=7, keys=True)
            assert (await behind.call(TIME_TO_LIVE, request, pb.LeaseTimeToLiveResponse)).keys == [b"k"]
