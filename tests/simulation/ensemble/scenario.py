"""Load and faults from one seed, and the judgement at the end.

all start -> load with faults -> everything heals -> one log, one state, one hash on all -> the history is judged
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from etcdcore.apply.commands import Compaction
from etcdcore.config.initial_cluster import InitialMember
from etcdcore.errors import CoreError, EngineError
from etcdcore.mvcc.hashing import KvHash
from etcdcore.storage.errors import StorageError
from etcdcore.types import MemberId
from tests.simulation.ensemble.client import Client
from tests.simulation.ensemble.judge import Judge
from tests.simulation.ensemble.links import Links
from tests.simulation.ensemble.machine import MemberMachine
from tests.simulation.ensemble.votes import Votes
from tests.simulation.harness.disk import LATENCY_S
from tests.simulation.harness.server import simulated_system
from tests.simulation.harness.world import World

KEYS: Final = tuple(b"r%d" % number for number in range(4))
LOAD_S: Final = 5.0
LOOK_S: Final = 0.05
START_LIMIT_S: Final = 30.0
SETTLE_LIMIT_S: Final = 60.0


@dataclass(frozen=True, slots=True)
class Summary:
    """What a run was: for the runner's count, and to compare two runs of one seed."""

    seed: int
    digest: str
    faults: tuple[str, ...]
    writes: int
    snapshots: int
    terms: int


class Scenario:
    """One run. `faults_wanted` is how many are tried; those without an effect are not counted."""

    pause_s_max = 0.06
    """Each of etcd's clients acts again within this time."""

    def __init__(self, seed: int, faults_wanted: int | None = None, members: int | None = None) -> None:
        self.world: Final = World(seed)
        rng = self.world.rng
        count = rng.choice((3, 3, 5)) if members is None else members
        self.links: Final = Links(self.world)
        self.judge: Final = Judge()
        self.votes: Final = Votes()
        founders = tuple(InitialMember(name, (f"http://{name}:2380",)) for name in "abcde"[:count])
        self.machines: Final = [
            MemberMachine(self.world, self.links, self.judge, founder.name, founders) for founder in founders
        ]
        self._lost: Final[list[MemberMachine]] = []
        """Machines that will never start again."""
        self._clients: Final = [Client(self.judge, machine) for machine in self.machines]
        self._faults_wanted: Final = rng.randint(3, 9) if faults_wanted is None else faults_wanted
        self._is_loading = False
        self.world.in_flight = self._in_flight
        self._faults: Final[list[Callable[[], None]]] = [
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
            self._cut_one_way,
            self._disturb,
            self._disturb,
            self._slow_disk,
            self._stall_disk,
            self._compact,
            self._defragment,
        ]

    def _new_machine(self, name: str) -> MemberMachine:
        """Makes an empty machine that is no founder."""
        return MemberMachine(self.world, self.links, self.judge, name, ())

    def run(self) -> Summary:
        """Raises what a check, an invariant or an assertion of the product raises; the message has the seed."""
        with simulated_system(self.world), self.judge.watching(), self.votes.watching():
            try:
                for machine in self.machines:
                    machine.start()
                self._look()
                self._load()
                self._settle()
                self._compare()
                self.judge.check()
            except BaseException as error:
                error.add_note(self.world.story())
                raise
            finally:
                for machine in (*self.machines, *self._lost):
                    machine.bury_all()
        world = self.world
        writes = sum(1 for operation in self.judge.operations if operation.written and operation.revision)
        terms = len(self.judge.checkers.leaders)
        snapshots = self.judge.snapshots_installed
        return Summary(world.seed, world.digest(), tuple(world.faults), writes, snapshots, terms)

    def _in_flight(self) -> int:
        alive = [machine.process for machine in self.machines if machine.process is not None]
        return sum(process.member.pending_count for process in alive if process.member is not None)

    def _look(self) -> None:
        for machine in self.machines:
            if machine.process is not None and machine.process.outcome is None:
                self.judge.look(machine.member())
        self.world.after(LOOK_S, self._look)

    def _load(self) -> None:
        world = self.world
        world.run_until(lambda: self._leader() is not None, START_LIMIT_S, "there is a leader")
        self._is_loading = True
        for client in self._clients:
            self._act(client)
        for number in range(self._faults_wanted):
            world.after(LOAD_S * (number + world.rng.random()) / self._faults_wanted, self._inject)
        world.run_for(LOAD_S)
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
        """The writer of the latest term."""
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
        """Faults end, everybody runs, and all have applied the same."""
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
                # Else what a dead member has asked for may still be committed.
                and any(member.is_writer for member in members)
                and len({member.applied_index for member in members}) == 1
                and members[0].applied_index == members[0].commit_index
                and len({member.term for member in members}) == 1
            )

        world.run_until(is_settled, SETTLE_LIMIT_S, "all members have applied one log")

    def _compare(self) -> None:
        """The hash over all history, as HashKV tells it."""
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
        self.world.run_until(lambda: len(hashes) == len(self.machines), 30, "hashes are made")
        assert not errors, errors[:3]
        found = {(made.hash, made.revision, made.compacted_revision) for made in hashes.values()}
        assert len(found) == 1, f"members differ: {found}"

    # --- faults ---

    def _inject(self) -> None:
        self.world.rng.choice(self._faults)()

    def _some(self) -> MemberMachine | None:
        alive = [machine for machine in self.machines if machine.process is not None]
        return self.world.rng.choice(alive) if alive else None

    def _restart(self, machine: MemberMachine) -> None:
        if machine.process is not None and machine.process.outcome is not None:
            outcome = machine.process.outcome
            assert outcome == "stopped", f"{machine.name} ended by itself: {outcome!r}"  # no disk is full or fails here
            machine.end()
        if machine.process is None:
            try:
                machine.start()
            except (OSError, StorageError, EngineError) as error:
                raise AssertionError(f"{machine.name} does not start: {error!r}") from error

    def _end(self, machine: MemberMachine, what: str, is_power_lost: bool) -> None:
        self.world.fault(f"{machine.name}: {what}")
        self.judge.member_died(machine.member_id)
        machine.end(is_power_lost)
        self.world.after(self.world.rng.uniform(0.0, 1.5), lambda: self._restart(machine))

    def _kill(self) -> None:
        machine = self._some()
        if machine is not None:
            self._end(machine, "kill -9", False)

    def _kill_leader(self) -> None:
        machine = self._leader()
        if machine is not None:
            self._end(machine, "kill -9 of the leader", False)

    def _lose_power(self) -> None:
        machine = self._some()
        if machine is not None:
            self._end(machine, "power failure", True)

    def _lose_power_of_a_voter(self) -> None:
        """The leader dies, and so does the first who votes for another one, in that moment."""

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
        machine = self._some()
        if machine is None or machine.process is None or machine.process.outcome is not None:
            return
        process = machine.process
        self.world.fault(f"{machine.name} is asked to stop")
        process.ask_to_stop()

        def look() -> None:
            if machine.process is process and process.outcome is None:
                self.world.after(0.05, look)
            elif machine.process is process:
                self.judge.member_died(machine.member_id)
                self._restart(machine)

        look()

    def _pause(self) -> None:
        machine = self._some()
        if machine is not None and machine.process is not None:
            self.world.fault(f"{machine.name} stands still")
            machine.process.loop.pause()
            self.world.after(self.world.rng.uniform(0.05, 2.0), machine.process.loop.resume)

    def _heal_later(self, line: str) -> None:
        links = self.links
        self.world.lasting_fault(line, self.world.rng.uniform(0.1, 2.5), links.heal, lambda: links.disturbed_count)

    def _isolate(self) -> None:
        ids = sorted(self.links.processes)
        group: set[MemberId] = set(self.world.rng.sample(ids, self.world.rng.randint(1, len(ids) - 1)))
        self.links.isolate(group, False)
        self._heal_later(f"{len(group)} of {len(ids)} were cut off")

    def _isolate_leader(self) -> None:
        machine = self._leader()
        if machine is not None:
            self.links.isolate({machine.member_id}, False)
            self._heal_later(f"{machine.name}, the leader, was cut off")

    def _cut_one_way(self) -> None:
        machine = self._some()
        if machine is not None:
            self.links.isolate({machine.member_id}, True)
            self._heal_later(f"nothing of {machine.name} got out")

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
        machine = self._some()
        if machine is None or machine.process is None or machine.process.outcome is not None:
            return
        member = machine.member()

        async def defragment() -> None:
            try:
                await member.admin.defragment()
            except CoreError as error:
                self.world.note(f"{machine.name} is not defragmented: {error.text}")

        self.world.fault(f"{machine.name} is defragmented")
        machine.process.spawn(defragment())

    def _slow_disk(self) -> None:
        machine = self._some()
        if machine is not None:
            disk = machine.disk
            disk.latency_s = (0.005, 0.08)
            self.world.lasting_fault(
                f"{machine.name}'s disk was slow",
                self.world.rng.uniform(0.2, 1.5),
                lambda: setattr(disk, "latency_s", LATENCY_S),
                lambda: disk.delayed_count,
            )

    def _stall_disk(self) -> None:
        machine = self._leader() or self._some()
        if machine is not None:
            disk, duration_s = machine.disk, self.world.rng.uniform(0.1, 2.0)
            disk.stalled_until_s = self.world.now_s + duration_s
            self.world.lasting_fault(
                f"{machine.name}'s disk stalled", duration_s, lambda: None, lambda: disk.delayed_count
            )
