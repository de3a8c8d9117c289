"""A write that is applied is never answered with an error that means "not applied"."""

import asyncio

import pytest

from etcdcore import CoreError, Put
from etcdcore.api.kv.service import PUT
from etcdcore.errors import RequestTimedOut
from etcdcore.pb import rpc_pb2
from etcdcore.raft.messages import MSG_APPEND, MSG_CALL_RESPONSE
from tests.unit.etcdcore.api.harness import Refused, client_of
from tests.unit.etcdcore.member.ensemble import SLOW_ELECTIONS, ensemble
from tests.unit.etcdcore.member.fakes import contents, decide, on_loop
from tests.waiting import until

SETTINGS = {**SLOW_ELECTIONS, "kept_entries": 0, "checkpoint_interval_s": 0.02}
"""The log is truncated at once, so a member that misses an entry needs a snapshot."""


def _withhold(three, member, kinds):
    """Drops the Raft messages to `member` whose type is in the list `kinds`. The test may change the list later."""
    carry = three.carry
    three.carry = lambda message: (
        None if message.target == member.member_id and message.kind in kinds else carry(message)
    )


async def _error_of(call):
    with pytest.raises((Refused, CoreError)) as raised:
        await call
    return raised.value


async def _truncate_log(leader):
    for _ in range(5):
        await decide(leader, Put(b"filler", b""))
    await until(lambda: leader.counts.checkpoint_revision == leader.revision())


async def _leader_and_follower(three):
    leader = await three.leader()
    follower = next(member for member in three.members.values() if member is not leader)
    await decide(follower, Put(b"first", b""))
    return leader, follower


@on_loop
async def test_a_put_that_reaches_its_member_only_in_a_snapshot_times_out(tmp_path):
    async with ensemble(tmp_path, SETTINGS) as three:
        leader, follower = await _leader_and_follower(three)
        async with client_of(follower) as client, asyncio.TaskGroup() as group:
            withheld = [MSG_APPEND]
            _withhold(three, follower, withheld)
            putting = group.create_task(_error_of(client.call(PUT, rpc_pb2.PutRequest(key=b"k"), rpc_pb2.PutResponse)))
            await until(lambda: b"k" in contents(leader))
            await _truncate_log(leader)
            withheld.clear()
        refused = putting.result()
        assert (refused.code, refused.text) == (14, "etcdserver: request timed out")
        await until(lambda: b"k" in contents(follower))
        assert three.transfers


@on_loop
async def test_a_membership_change_that_a_snapshot_contains_is_not_refused_for_its_own_effect(tmp_path):
    """A restarted leader does not remember that it applied the change.

    When the change is retried, that leader finds that the added member exists, which must not be reported as an error.
    """
    async with ensemble(tmp_path, SETTINGS) as three, asyncio.TaskGroup() as group:
        leader, follower = await _leader_and_follower(three)
        withheld = [MSG_APPEND, MSG_CALL_RESPONSE]
        _withhold(three, follower, withheld)
        adding = group.create_task(_error_of(follower.admin.add_server(["http://d:1"], True, 5)))
        await until(lambda: len(leader.admin.members()) == 4)
        leader.changes._decided.clear()
        await _truncate_log(leader)
        withheld.remove(MSG_APPEND)
        await until(lambda: len(follower.admin.members()) == 4)
        withheld.clear()
        assert await adding == RequestTimedOut()
