"""Newcomers that propose at the same time choose the same founders."""

import asyncio
from random import Random

from etcdcore.bootstrap.ballots import Ballot, InitialMembers, Vote, Voter
from etcdcore.config.initial_cluster import InitialMember
from tests.unit.etcdcore.member.fakes import on_loop


@on_loop
async def test_one_table_is_chosen_though_messages_are_late_or_lost() -> None:
    for seed in range(200):
        assert len(await chosen_tables(Random(seed))) == 1, f"seed {seed}"


async def chosen_tables(rng: Random) -> set[InitialMembers]:
    voters = {name: Voter() for name in "abc"}

    async def poll(ballot: Ballot, founders: InitialMembers) -> list[Vote]:
        votes = []
        for voter in rng.sample(list(voters.values()), rng.randint(1, 3)):
            for _ in range(rng.randrange(4)):
                await asyncio.sleep(0)
            votes.append(voter.vote(ballot, founders))
        return [vote for vote in votes if rng.random() < 0.9]

    async def propose(name: str) -> InitialMembers:
        while True:
            if chosen := await voters[name].propose(name, (InitialMember(name, ()),), 2, poll):
                return chosen

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(propose(name)) for name in voters]
    return {task.result() for task in tasks}
