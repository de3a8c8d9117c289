"""Tests that members agree on the initial membership when several of them propose one at the same time."""

import asyncio
from random import Random

from etcdcore.bootstrap.ballots import Ballot, InitialMembers, Vote, Voter
from etcdcore.config.initial_cluster import InitialMember
from tests.unit.etcdcore.member.fakes import on_loop


@on_loop
async def test_one_set_of_initial_members_is_chosen_despite_late_and_lost_messages() -> None:
    for seed in range(200):
        assert len(await chosen_member_sets(Random(seed))) == 1, f"seed {seed}"


async def chosen_member_sets(rng: Random) -> set[InitialMembers]:
    voters = {name: Voter() for name in "abc"}

    async def poll(ballot: Ballot, initial_members: InitialMembers) -> list[Vote]:
        votes = []
        for voter in rng.sample(list(voters.values()), rng.randint(1, 3)):
            for _ in range(rng.randrange(4)):
                await asyncio.sleep(0)
            votes.append(voter.vote(ballot, initial_members))
        return [vote for vote in votes if rng.random() < 0.9]

    async def propose(name: str) -> InitialMembers:
        while True:
            if chosen := await voters[name].propose(name, (InitialMember(name, ()),), 2, poll):
                return chosen

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(propose(name)) for name in voters]
    return {task.result() for task in tasks}
