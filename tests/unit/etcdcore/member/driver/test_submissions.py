"""Tests that commands submitted to any member are applied once and in order, across leader changes."""

import asyncio
from pathlib import Path

from etcdcore import Put, PutResult, Txn
from etcdcore.errors import NotLeader
from etcdcore.member.batches import BatchNumbering, pack_batches
from etcdcore.raft.messages import ENTRY_NORMAL, MSG_FORWARD, MSG_FORWARD_RESPONSE, NO_MEMBER, Entry, Message
from etcdcore.types import LogIndex
from tests.unit.etcdcore.member.ensemble import ensemble
from tests.unit.etcdcore.member.fakes import Answer, contents, on_loop, submit
from tests.waiting import until


@on_loop
async def test_commands_submitted_to_a_follower_are_applied_in_order_and_answered_there(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}) as three:
        leader = await three.leader()
        follower = next(member for member in three.members.values() if member is not leader)
        answers = [submit(follower, Put(b"k", b"%d" % number)) for number in range(200)]
        results = [await answer.future for answer in answers]
        revisions = [result.revision for result in results if isinstance(result, PutResult)]
        assert len(revisions) == 200 and revisions == sorted(set(revisions))
        assert contents(follower) == {b"k": b"199"}


@on_loop
async def test_commands_sent_to_a_partitioned_leader_are_applied_once_under_the_next(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}) as three:
        leader = await three.leader()
        name = next(name for name, member in three.members.items() if member is leader)
        others = [member for member in three.members.values() if member is not leader]
        answers: list[Answer] = []
        for number in range(60):
            if number == 30:
                three.isolated.add(name)
            for member in (leader, *others):
                answers.append(submit(member, Put(b"%x/%d" % (member.member_id, number), b"v")))
            await asyncio.sleep(0.002)
        await until(lambda: all(answers[3 * number + 1].future.done() for number in range(60)))
        assert not all(answers[3 * number].future.done() for number in range(60)), "an isolated leader commits nothing"
        three.isolated.clear()
        results = [await answer.future for answer in answers]
        assert all(isinstance(result, PutResult) for result in results)
        for start in range(3):
            revisions = [result.revision for result in results[start::3] if isinstance(result, PutResult)]
            assert revisions == sorted(set(revisions)), "in the order in which they were submitted"
        await until(lambda: {member.revision() for member in three.members.values()} == {181})


@on_loop
async def test_leader_only_commands_are_dropped_as_decided_when_another_member_leads(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}) as three:
        leader = await three.leader()
        name = next(name for name, member in three.members.items() if member is leader)
        three.isolated.add(name)
        own, common = Answer(), Answer()
        leader.submit(Txn((), (Put(b"own", b""),), ()), own, leader_only=True)
        leader.submit(Put(b"common", b""), common)
        await until(lambda: any(listener.is_writer for other, listener in three.recorders.items() if other != name))
        assert not own.future.done()
        three.isolated.clear()
        assert (await own.future, own.is_decided) == (NotLeader(), True)
        assert isinstance(await common.future, PutResult)
        late = Answer()
        leader.submit(Put(b"late", b""), late, leader_only=True)
        assert (await late.future, late.is_decided) == (NotLeader(), True)
        assert contents(leader) == {b"common": b""}


@on_loop
async def test_a_batch_forwarded_before_a_snapshot_is_ignored_after_one_forwarded_since(tmp_path: Path) -> None:
    """The older batch arrives late and would be applied out of order. Its callers already got an unknown outcome."""
    async with ensemble(tmp_path, {}) as three:
        leader = await three.leader()
        follower = next(member for member in three.members.values() if member is not leader)
        origin = BatchNumbering(follower.member_id, 1)

        def forwarded(value: bytes, snapshots: int) -> Message:
            (batch,) = pack_batches([Put(b"k", value)], [None], 1000, 10, origin)
            term = leader.term
            entry = Entry(LogIndex(1), term, ENTRY_NORMAL, batch.data)
            stream = bytes(7) + bytes((snapshots,))
            return Message(
                MSG_FORWARD, leader.member_id, follower.member_id, term, LogIndex(0), entries=[entry], context=stream
            )

        before, after = forwarded(b"before", 0), forwarded(b"after", 1)
        leader.inbox.messages_received([after, before])
        assert isinstance(await submit(leader, Put(b"behind", b"")).future, PutResult)
        assert contents(leader) == {b"k": b"after", b"behind": b""}


@on_loop
async def test_a_single_command_is_forwarded_when_the_same_leader_is_reachable_again(tmp_path: Path) -> None:
    """The follower must forward the command although no new term begins and no further command is submitted."""
    async with ensemble(tmp_path, {"checkpoint_interval_s": 1000.0}) as three:
        leader = await three.leader()
        name, follower = next((name, member) for name, member in three.members.items() if member is not leader)
        assert isinstance(await submit(follower, Put(b"k", b"")).future, PutResult)
        three.isolated.add(name)
        await until(lambda: follower.leader_id == NO_MEMBER)
        answer = submit(follower, Put(b"k", b""))
        await asyncio.sleep(0)  # In this event-loop iteration the follower finds no leader.
        await asyncio.sleep(0)
        three.isolated.clear()
        assert isinstance(await answer.future, PutResult)


@on_loop
async def test_a_continuously_busy_follower_resends_a_lost_command(tmp_path: Path) -> None:
    """The forwarded command is lost, and so is the leader's response that reports the missing command."""
    async with ensemble(tmp_path, {}) as three:
        leader = await three.leader()
        follower = next(member for member in three.members.values() if member is not leader)
        assert isinstance(await submit(follower, Put(b"k", b"")).future, PutResult)
        three.lost += [MSG_FORWARD, MSG_FORWARD_RESPONSE]
        answers = [submit(follower, Put(b"k", b""))]
        while not answers[0].future.done():
            await asyncio.sleep(0.001)
            answers.append(submit(follower, Put(b"k", b"")))
        for answer in answers:
            assert isinstance(await answer.future, PutResult)
