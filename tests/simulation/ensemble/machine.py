"""A simulated machine that runs one Raft member of an ensemble."""

from __future__ import annotations

from typing import Final

from etcdcore.config.initial_cluster import InitialMember, JoinedCluster
from etcdcore.member.member import Member
from etcdcore.types import MemberId
from tests.simulation.ensemble.checker import EnsembleChecker
from tests.simulation.ensemble.links import Links, SimPeers
from tests.simulation.harness.server import Machine, MemberProcess
from tests.simulation.harness.world import World


class MemberMachine(Machine):
    """A machine whose Raft member uses the simulated network and reports to the checker.

    `initial_members` is empty if the member joins an existing cluster.
    """

    def __init__(
        self,
        world: World,
        links: Links,
        checker: EnsembleChecker,
        name: str,
        initial_members: tuple[InitialMember, ...],
    ) -> None:
        super().__init__(world, name)
        self.links: Final = links
        self.checker: Final = checker
        self.initial_members: Final = initial_members
        self.joined: JoinedCluster | None = None
        """The cluster's id and members, if this machine's member was added to an existing cluster."""
        self.kept_entries = world.rng.choice((0, 4, 1000))

    def open_member(self, process: MemberProcess) -> Member:
        member = super().open_member(
            process,
            lambda member: SimPeers(self.links, process),
            name=self.name,
            founders=self.initial_members,
            joined=self.joined,
        )
        self.links.processes[member.member_id] = process
        member.subscribe(self.checker.observer(member))
        return member

    @property
    def member_id(self) -> MemberId:
        return self.member().member_id
