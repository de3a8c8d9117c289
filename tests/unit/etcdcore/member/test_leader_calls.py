"""Tests the calls that a member forwards to its leader: lease requests and membership changes."""

import asyncio
from pathlib import Path

import pytest

from etcdcore import LeaseGrant, Member
from etcdcore.errors import MemberNotFound, RequestTimedOut, ServerStopped, TooManyLearners, UnhealthyCluster
from etcdcore.member.admin.administration import HEALTHY_S
from etcdcore.member.leader_calls import LEASE_TIMES, RENEW, LeaderReply, pack_numbers, unpack_numbers
from etcdcore.raft.messages import MSG_CALL, MSG_CALL_RESPONSE
from tests.unit.etcdcore.member.ensemble import SLOW_ELECTIONS, Ensemble, ensemble
from tests.unit.etcdcore.member.fakes import decide, on_loop
from tests.waiting import until


async def _ask(member: Member, kind: int, *numbers: int) -> list[int]:
    reply = LeaderReply()
    member.leader_calls.ask(kind, pack_numbers(numbers), reply)
    return unpack_numbers(await reply.future)


async def _a_follower(three: Ensemble) -> tuple[str, Member]:
    leader = await three.leader()
    return next((name, member) for name, member in three.members.items() if member is not leader)


@on_loop
async def test_leases_are_renewed_and_looked_up_through_a_follower(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}) as three:
        name, follower = await _a_follower(three)
        await decide(follower, LeaseGrant(7, 100))
        assert await _ask(follower, RENEW, 7, 8) == [100, 0]
        left_s, granted_s = await _ask(follower, LEASE_TIMES, 7)
        assert granted_s == 100 and 0 < left_s <= 100
        assert await _ask(follower, LEASE_TIMES, 8) == [-1, 0]
        # A lost call is retried with the current leader.
        three.isolated.add(name)
        reply = LeaderReply()
        follower.leader_calls.ask(RENEW, pack_numbers([7]), reply)
        await until(lambda: not follower.has_leader)
        three.isolated.clear()
        assert unpack_numbers(await reply.future) == [100]


@on_loop
async def test_a_membership_change_through_a_follower_is_visible_there_when_it_returns(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}) as three:
        _, follower = await _a_follower(three)
        leader = await three.leader()
        for member in three.members.values():
            await member.admin.publish()
        added = await follower.admin.add_member(["http://d:1"], True, 5)
        assert added in follower.admin.members()
        await until(lambda: added in leader.admin.members())  # The leader may apply the change later.
        with pytest.raises(TooManyLearners):
            await follower.admin.add_member(["http://e:1"], True, 5)
        with pytest.raises(MemberNotFound):  # This error comes from the leader.
            await follower.admin.promote_member(5)
        await follower.admin.remove_member(added.member_id)
        assert added not in follower.admin.members()


@on_loop
async def test_a_change_whose_request_or_response_is_lost_is_applied_once_and_answered(tmp_path: Path) -> None:
    """A reconnect between members can lose either message. As in etcd, the member finds the result in its own log."""
    async with ensemble(tmp_path, {}) as three:
        _, follower = await _a_follower(three)
        for member in three.members.values():
            await member.admin.publish()
        for number, lost in enumerate((MSG_CALL, MSG_CALL_RESPONSE)):
            three.lost = [lost, lost]
            added = await follower.admin.add_member([f"http://d:{number}"], True, 5)
            assert added in follower.admin.members()
            three.lost = [lost]
            await follower.admin.update_member(added.member_id, [f"http://e:{number}"])
            three.lost = [lost]
            await follower.admin.remove_member(added.member_id)
            assert added.member_id not in [one.member_id for one in follower.admin.members()]


@pytest.mark.parametrize("asks_leader", [False, True])
@on_loop
async def test_a_membership_change_survives_the_loss_of_the_leader(asks_leader: bool, tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}) as three:
        _, follower = await _a_follower(three)
        leader = await three.leader()
        for member in three.members.values():
            await member.admin.publish()
        name = next(name for name, member in three.members.items() if member is leader)
        async with asyncio.TaskGroup() as group:
            adding = group.create_task((leader if asks_leader else follower).admin.add_member(["http://d:1"], True, 5))
            for _ in range(5):
                await asyncio.sleep(0)
            three.isolated.add(name)
            await until(lambda: not leader.is_leader and any(one.is_leader for one in three.members.values()))
            three.isolated.clear()
        added = adding.result()
        assert added in (leader if asks_leader else follower).admin.members()
        await (await three.leader()).admin.remove_member(added.member_id)


@on_loop
async def test_a_member_that_never_applies_its_own_removal_answers_when_a_peer_reports_it(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SLOW_ELECTIONS) as three:
        name, follower = await _a_follower(three)
        leader = await three.leader()
        for member in three.members.values():
            await member.admin.publish()
        await until(lambda: len({member.applied_index for member in three.members.values()}) == 1)
        async with asyncio.TaskGroup() as group:
            removing = group.create_task(follower.admin.remove_member(follower.member_id))
            await asyncio.sleep(0)  # The request is now in flight.
            three.isolated.add(name)
            await until(lambda: len(leader.admin.members()) == 2)
            follower.changes.note_removal()
            await follower.changes.wait_removal_answered()
            assert removing.done() and removing.exception() is None
        assert len(follower.admin.members()) == 3


@on_loop
async def test_recently_connected_members_do_not_count_towards_the_quorum_of_a_change(tmp_path: Path) -> None:
    """Source: etcd util.go, isConnectedToQuorumAfterAddingNewMemberSince, and server.go, mayRemoveMember."""
    async with ensemble(tmp_path, {}) as three:
        leader = await three.leader()
        for member in three.members.values():
            await member.admin.publish()
        one, other = (member.member_id for member in three.members.values() if member is not leader)
        three.connected_s.update({one: HEALTHY_S, other: HEALTHY_S - 0.1})
        for is_learner in (True, False):  # Two healthy members of four would be no quorum.
            with pytest.raises(UnhealthyCluster):
                await leader.admin.add_member(["http://d:1"], is_learner, 5)
        three.connected_s[other] = HEALTHY_S
        added = await leader.admin.add_member(["http://d:1"], True, 5)
        await leader.admin.remove_member(added.member_id)
        three.connected_s[other] = HEALTHY_S - 0.1
        with pytest.raises(UnhealthyCluster):  # The remaining follower has not been connected for long enough.
            await leader.admin.remove_member(one)
        three.connected_s[other] = -1
        await leader.admin.remove_member(other)  # Removing a disconnected member does not shrink the live quorum.


@on_loop
async def test_a_call_without_a_leader_times_out_or_fails_when_the_member_stops(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}) as three:
        name, follower = await _a_follower(three)
        three.isolated.add(name)
        await until(lambda: not follower.has_leader)
        reply, left = LeaderReply(), LeaderReply()
        follower.leader_calls.ask(RENEW, pack_numbers([7]), reply)
        with pytest.raises(RequestTimedOut):
            await reply.future
        follower.leader_calls.ask(RENEW, pack_numbers([7]), left)
        await three.stop(name)
        with pytest.raises(ServerStopped):
            await left.future
