"""Tests that an auth token is valid on every member as soon as one member has issued it."""

import asyncio
from pathlib import Path

import pytest

from etcdcore.api import watch
from etcdcore.api.calls.token_wait import CALL_BYTES, HELD_BYTES_MAX
from etcdcore.api.kv.service import PUT
from etcdcore.api.lease.service import KEEP_ALIVE
from etcdcore.apply.admin_commands import authenticate
from etcdcore.apply.results import AuthenticateResult
from etcdcore.pb import rpc_pb2 as pb
from tests.unit.etcdcore.api.calls.test_gate import enable
from tests.unit.etcdcore.api.harness import FakeCall, Refused, client_of, serving
from tests.unit.etcdcore.member.ensemble import SLOW_ELECTIONS, ensemble
from tests.unit.etcdcore.member.fakes import on_loop
from tests.waiting import until


@pytest.mark.parametrize("has_auth_enabled", [True, False])
@on_loop
async def test_a_lagging_member_accepts_a_new_token(has_auth_enabled: bool, tmp_path: Path) -> None:
    async with ensemble(tmp_path, SLOW_ELECTIONS) as three:
        leader = await three.leader()
        follower = next(member for member in three.members.values() if member is not leader)
        if has_auth_enabled:
            await enable(follower)
        three.isolated.add(follower.config.name)
        if not has_auth_enabled:
            await enable(leader)
        login = await leader.admin.decide(authenticate("u", "abcdefghijklmnop"))
        assert isinstance(login, AuthenticateResult)
        token = {"token": login.token}
        async with client_of(follower) as client:
            gone, watching = client.open(watch.WATCH, token), client.open(watch.WATCH, token)
            for stream in (gone, watching):
                stream.write(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"a", start_revision=1)))
            gone.cancel()
            renewing = client.open(KEEP_ALIVE, {"authorization": f"Bearer {login.token}"})
            renewing.write(pb.LeaseKeepAliveRequest(ID=7))
            renewing.listener.input_ended()
            asyncio.get_running_loop().call_soon(three.isolated.clear)
            await client.call(PUT, pb.PutRequest(key=b"a"), pb.PutResponse, token)
            assert not (await watching.read(pb.WatchResponse)).canceled
            assert (await watching.read(pb.WatchResponse)).events[0].kv.key == b"a"
            watching.write(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"z")))
            assert "permission denied" in (await watching.read(pb.WatchResponse)).cancel_reason
            watching.cancel()
            assert client.services.watches.watcher_count == 0
            assert (await renewing.read(pb.LeaseKeepAliveResponse)).ID == 7
            with pytest.raises(EOFError):
                await renewing.read(pb.LeaseKeepAliveResponse)


@on_loop
async def test_tokens_with_a_forged_log_index_are_refused_and_hold_bounded_memory(tmp_path: Path) -> None:
    forged = {"token": "abcdefghijklmnop.999999"}
    async with serving(tmp_path) as client:
        await enable(client.services.member)
        for count, value in ((HELD_BYTES_MAX // CALL_BYTES, b""), (HELD_BYTES_MAX >> 20, bytes(1 << 20))):
            request = pb.PutRequest(key=b"a", value=value).SerializeToString()
            calls = [FakeCall(forged) for _ in range(count)]
            for call in calls:
                client.services.table.unary[PUT].call(request, call)
            assert "too many requests" in str(calls[-1].status)
            await until(lambda: all(call.is_done for call in calls))  # noqa: B023  # Used within this iteration.
            assert "invalid auth token" in str(calls[0].status)
        for index in ("999999", "", "-1", "²", "9" * 5000):
            with pytest.raises(Refused, match="invalid auth token"):
                await client.call(PUT, request, pb.PutResponse, {"token": f"abcdefghijklmnop.{index}"})
