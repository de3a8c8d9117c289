"""Simulates a cluster of Raft members with etcd clients, under load and faults that one seed determines.

The phases are: start, load with faults, healing, a comparison of the members' hashes, and the checks of the history.
"""

from __future__ import annotations

from typing import Final

from etcdcore.apply.commands import Compaction
from etcdcore.config.initial_cluster import InitialMember
from etcdcore.errors import CoreError, EngineError
from etcdcore.mvcc.hashing import KvHash
from etcdcore.storage.errors import StorageError
from etcdcore.types import MemberId
from tests.simulation.ensemble.checker import EnsembleChecker
from tests.simulation.ensemble.client import Client
from tests.simulation.ensemble.links import Links
from tests.simulation.ensemble.machine import MemberMachine
from tests.simulation.ensemble.votes import Votes
from tests.simulation.harness import faults
from tests.simulation.harness.disk import LATENCY_S
from tests.simulation.harness.scenario import SeededScenario

KEYS: Final = tuple(b"r%d" % number for number in range(4))
LOAD_S: Final = 5.0
POLL_S: Final = 0.05
START_LIMIT_S: Final = 30.0
SETTLE_LIMIT_S: Final = 60.0


class Scenario(SeededScenario):
    """One run of an ensemble. The numbers of faults and of members (3 or 5) are drawn from the seed unless given."""

    pause_s_max = 0.06
    """The longest pause between two requests of an etcd client."""

    def __init__(self, seed: int, faults_wanted: int | None = None, members: int | None = None) -> None:
        super().__init__(seed)
        rng = self.world.rng
        count = rng.choice((3, 3, 5)) if members is None else members
        self.links: Final = Links(self.world)
        self.checker: Final = EnsembleChecker()
        self.votes: Final = Votes()
        initial_members = tuple(InitialMember(name, (f"http://{name}:2380",)) for name in "abcde"[:count])
        self.machines: Final = [
            MemberMachine(self.world, self.links, self.checker, initial_member.name, initial_members)
            for initial_member in initial_members
        ]
        self._lost: Final[list[MemberMachine]] = []
        """Machines that will never start again."""
        self._etcd_clients: Final = [Client(self.checker, machine) for machine in self.machines]
        self._faults_wanted = rng.randint(3, 9) if faults_wanted is None else faults_wanted
        self._faults[:] = [
            self._kill,
            self._kill,
            self._kill_leader,
            self._lose_power,
            self._lose_power,
            self._lose_power_everywhere,
            self._lose_power_of_a_voter,
            self._stop,
            self._pause,
            self._isolate,
            self._isolate,
            self._isolate_leader,
            self._partition_one_way,
            self._disturb,
            self._disturb,
            self._slow_disk,
            self._stall_disk,
            self._compact,
            self._defragment,
        ]

    def _new_machine(self, name: str) -> MemberMachine:
        """Returns a machine with an empty disk, for a member that will join the cluster."""
        return MemberMachine(self.world, self.links, self.checker, name, ())

    def _run(self) -> None:
        with self.checker.watching(), self.votes.watching():
            for machine in self.machines:
                machine.start()
            self._check_logs()
            self._load()
            self._settle()
            self._compare()
            self.checker.check()

    def _dispose(self) -> None:
        for machine in (*self.machines, *self._lost):
            machine.dispose()

    def _counts(self) -> dict[str, int]:
        return {
            "writes": sum(1 for operation in self.checker.operations if operation.written and operation.revision),
            "snapshots": self.checker.snapshots_installed,
            "terms": len(self.checker.raft_checks.leaders),
        }

    def _in_flight(self) -> int:
        alive = [machine.process for machine in self.machines if machine.process is not None]
        return sum(process.member.pending_count for process in alive)

    def _check_logs(self) -> None:
        for machine in self.machines:
            if machine.process is not None and machine.process.outcome is None:
                self.checker.check_member(machine.member())
        self.world.after(POLL_S, self._check_logs)

    def _load(self) -> None:
        world = self.world
        world.run_until(lambda: self._leader() is not None, START_LIMIT_S, "there is a leader")
        self._is_loading = True
        for client in self._etcd_clients:
            self._act(client)
        self._run_with_faults(LOAD_S)
        self._is_loading = False

    def _act(self, client: Client) -> None:
        rng = self.world.rng
        if not self._is_loading:
            return
        for _ in range(rng.choice((1, 1, 1, 5))):
            key = rng.choice(KEYS)
            choice = rng.random()
            if choice < 0.6:
                client.put(key)
            elif choice < 0.7:
                client.swap(key)
            else:
                client.read(key)
        self.world.after(rng.uniform(0.001, self.pause_s_max), lambda: self._act(client))

    def _leader(self) -> MemberMachine | None:
        """Returns the machine of the latest term's leader, or None."""
        found: MemberMachine | None = None
        for machine in self.machines:
            if machine.process is None or machine.process.outcome is not None:
                continue
            member = machine.member()
            if member.is_leader and (found is None or found.member().term < member.term):
                found = machine
        return found

    # --- the end ---

    def _settle(self) -> None:
        """Heals all faults, restarts all members, and waits until they have applied the same log."""
        world = self.world
        self.links.heal()
        for machine in self.machines:
            machine.disk.latency_s, machine.disk.stalled_until_s = LATENCY_S, 0.0
            if machine.process is not None:
                machine.process.loop.resume()

        def is_settled() -> bool:
            for machine in self.machines:
                self._restart(machine)
            members = [machine.member() for machine in self.machines]
            return (
                all(member.pending_count == 0 and member.has_leader for member in members)
                # Until a leader has committed in its term, a dead member's proposals may still be committed.
                and any(member.is_writer for member in members)
                and len({member.applied_index for member in members}) == 1
                and members[0].applied_index == members[0].commit_index
                and len({member.term for member in members}) == 1
            )

        world.run_until(is_settled, SETTLE_LIMIT_S, "all members have applied one log")

    def _compare(self) -> None:
        """Checks that all members have the same HashKV over the whole history."""
        hashes: dict[str, KvHash] = {}
        errors: list[object] = []

        async def find(machine: MemberMachine) -> None:
            hashes[machine.name] = await machine.member().admin.hash_kv(0)

        for machine in self.machines:
            process = machine.process
            assert process is not None
            errors += process.loop.errors
            machine.member().store.check_invariants()
            process.spawn(find(machine))
        self.world.run_until(lambda: len(hashes) == len(self.machines), 30, "all hashes are computed")
        assert not errors, errors[:3]
        found = {(made.hash, made.revision, made.compacted_revision) for made in hashes.values()}
        assert len(found) == 1, f"members differ: {found}"

    # --- faults ---

    def _random_server(self) -> MemberMachine | None:
        alive = [machine for machine in self.machines if machine.process is not None]
        return self.world.rng.choice(alive) if alive else None

    def _restart(self, machine: MemberMachine) -> None:
        if machine.process is not None and machine.process.outcome is not None:
            outcome = machine.process.outcome
            assert outcome == "stopped", f"{machine.name} ended by itself: {outcome!r}"  # No fault may end a member.
            machine.end()
        if machine.process is None:
            try:
                machine.start()
            except (OSError, StorageError, EngineError) as error:
                raise AssertionError(f"{machine.name} does not start: {error!r}") from error

    def _end(self, machine: MemberMachine, what: str, is_power_lost: bool) -> None:
        self.world.fault(f"{machine.name}: {what}")
        self.checker.member_died(machine.member_id)
        machine.end(is_power_lost)
        self.world.after(self.world.rng.uniform(0.0, 1.5), lambda: self._restart(machine))

    def _kill(self) -> None:
        machine = self._random_server()
        if machine is not None:
            self._end(machine, "kill -9", False)

    def _kill_leader(self) -> None:
        machine = self._leader()
        if machine is not None:
            self._end(machine, "kill -9 of the leader", False)

    def _lose_power(self) -> None:
        machine = self._random_server()
        if machine is not None:
            self._end(machine, "power failure", True)

    def _lose_power_of_a_voter(self) -> None:
        """Kills the leader. The first member that then sends a vote loses power at the moment of sending."""

        def fail(member_id: MemberId) -> None:
            def end() -> None:
                for machine in self.machines:
                    if machine.process is not None and machine.member_id == member_id:
                        self._end(machine, "power failure after a vote", True)

            self.world.after(0.0, end)

        self.votes.when_voted = fail
        self._kill_leader()

    def _lose_power_everywhere(self) -> None:
        for machine in self.machines:
            if machine.process is not None:
                self._end(machine, "power failure of all", True)

    def _stop(self) -> None:
        machine = self._random_server()
        if machine is None or machine.process is None or machine.process.outcome is not None:
            return
        process = machine.process
        self.world.fault(f"{machine.name} is asked to stop")
        process.ask_to_stop()

        def restart() -> None:
            if machine.process is process:
                self.checker.member_died(machine.member_id)
                self._restart(machine)

        self.world.when(lambda: machine.process is not process or process.outcome is not None, restart)

    def _pause(self) -> None:
        machine = self._random_server()
        if machine is not None and machine.process is not None:
            faults.pause(machine.process, 2.0)

    def _heal_later(self, line: str) -> None:
        links = self.links
        self.world.lasting_fault(line, self.world.rng.uniform(0.1, 2.5), links.heal, lambda: links.disturbed_count)

    def _isolate(self) -> None:
        ids = sorted(self.links.processes)
        group: set[MemberId] = set(self.world.rng.sample(ids, self.world.rng.randint(1, len(ids) - 1)))
        self.links.isolate(group, False)
        self._heal_later(f"{len(group)} of {len(ids)} were partitioned")

    def _isolate_leader(self) -> None:
        machine = self._leader()
        if machine is not None:
            self.links.isolate({machine.member_id}, False)
            self._heal_later(f"{machine.name}, the leader, was partitioned")

    def _partition_one_way(self) -> None:
        machine = self._random_server()
        if machine is not None:
            self.links.isolate({machine.member_id}, True)
            self._heal_later(f"{machine.name}'s outgoing messages were blocked")

    def _disturb(self) -> None:
        rng, links = self.world.rng, self.links
        links.loss = rng.choice((0.0, 0.05, 0.3))
        links.repetition = rng.choice((0.0, 0.1, 0.5))
        links.lateness = rng.choice((0.0, 0.05, 0.3))
        self._heal_later(f"of messages {links.loss} lost, {links.repetition} twice, {links.lateness} late")

    def _compact(self) -> None:
        leader = self._leader()
        if leader is not None:
            self.world.fault("all history is compacted")
            leader.member().submit(Compaction(leader.member().revision()), None)

    def _defragment(self) -> None:
        machine = self._random_server()
        if machine is None or machine.process is None or machine.process.outcome is not None:
            return
        member = machine.member()

        async def defragment() -> None:
            try:
                await member.admin.defragment()
            except CoreError as error:
                self.world.trace(f"{machine.name} is not defragmented: {error.text}")

        self.world.fault(f"{machine.name} is defragmented")
        machine.process.spawn(defragment())

    def _slow_disk(self) -> None:
        machine = self._random_server()
        if machine is not None:
            faults.slow_disk(machine)

    def _stall_disk(self) -> None:
        machine = self._leader() or self._random_server()
        if machine is not None:
            faults.stall_disk(machine)
