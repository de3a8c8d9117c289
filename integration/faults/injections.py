"""The faults: each is done to one member under load, ends, and counts only if its effect was seen.

What was seen is said in a few words, as "kill -9: 12 requests were on their way". An injection that had no effect is
made up for by another one.
"""

from __future__ import annotations

import asyncio
import re
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Sequence
from random import Random
from typing import Final

from integration.faults import upkeep
from integration.faults.cluster import Cluster
from integration.faults.load import Load
from integration.faults.members import Member
from integration.faults.network import CLIENTS, WHOLE
from integration.peers.build import our_python
from tests.waiting import until

EFFECT_S_MAX: Final = 10.0
"""How long a fault lasts at most when nothing is seen of it; then it doesn't count."""
OF_DISKS: Final = frozenset({"power loss", "stalled disk", "slow disk", "full disk"})
OF_ETCD: Final = frozenset({"compaction", "moved leader", "replaced member"})
ANSWERS_ARRIVE_S: Final = 0.1
LASTS_S: Final = (0.05, 2.5)
"""How much longer a fault lasts after it was felt: from nothing to several election timeouts."""
DELAY_MS: Final = (20, 250)
LOSS_PERCENT: Final = (5, 50)
Loads = Sequence[Load]
_NO_ROOM: Final = re.compile(rb"(?i)no space|not enough space|no room")


def _in_flight(loads: Loads, member: Member) -> int:
    return sum(load.in_flight(member.host.ip) for load in loads)


class Injections:
    """Does one after the other, and counts by kind."""

    def __init__(self, cluster: Cluster, rng: Random, only: str | None = None, other_build: Sequence[str] = ()) -> None:
        """`other_build`: the first words for another build of ours, to which members go over, and back."""
        self._cluster: Final = cluster
        self._network: Final = cluster.network
        self._rng: Final = rng
        self.counts: Final[Counter[str]] = Counter()
        self.without_effect: Final[Counter[str]] = Counter()
        self.kinds: dict[str, Callable[[Loads, Member], Awaitable[str]]] = {
            "kill -9": self._kill,
            "power loss": self._lose_power,
            "SIGTERM": self._terminate,
            "pause": self._pause,
            "stalled disk": self._stall_disk,
            "slow disk": self._slow_disk,
            "full disk": self._fill_disk,
            "cut": self._cut,
            "cut one way": self._cut_one_way,
            "packet loss": self._lose_packets,
            "slow link": self._delay,
            "dead client": self._kill_client,
        }
        self.gaps_s: Final[defaultdict[str, list[float]]] = defaultdict(list)
        """How long no write was answered to anybody, by kind."""
        if len(cluster.members) > 1:
            self.kinds["dead leader"] = self._kill_leader
        if len([member for member in cluster.members if member.has_etcd]) > 1:
            self.kinds["compaction"] = self._compact
            self.kinds["moved leader"] = self._move_leader
            self.kinds["replaced member"] = self._replace
        self._other_build: Final = list(other_build)
        if other_build:
            self.kinds["other build"] = self._change_build
        if not all(member.survives_power_loss for member in cluster.members):
            del self.kinds["power loss"]
        if only is not None:
            self.kinds = {only: self.kinds[only]}

    async def inject(self, loads: Loads) -> None:
        """One fault of a kind that comes up least so far, and the wait until all is whole and everybody is served."""
        fewest = min(self.counts[kind] + self.without_effect[kind] for kind in self.kinds)
        kind = self._rng.choice(
            [kind for kind in self.kinds if self.counts[kind] + self.without_effect[kind] == fewest]
        )
        members = [
            member
            for member in self._cluster.members
            if (member.keeps_data or kind not in OF_DISKS) and (member.has_etcd or kind not in OF_ETCD)
        ]
        member = self._rng.choice(members)
        await until(lambda: _in_flight(loads, member) > 0, what=f"somebody asks {member.name}", poll_s=0.02)
        began_s = loads[0].time.now_s
        seen = await self.kinds[kind](loads, member)
        loads[0].time.trace(f"FAULT {kind} of {member.name}: {seen or 'nothing was seen of it'}")
        (self.counts if seen else self.without_effect)[kind] += 1
        ended_s = loads[0].time.now_s
        await self._cluster.wait_serving()
        for load in loads:
            await load.wait_progress()
        gap_s = max(load.write_gap_s(began_s) for load in loads)
        if seen:
            self.gaps_s[kind].append(gap_s)
        took = (
            f"no write for {gap_s:.2f} s, {ended_s - began_s:.1f} s, whole {loads[0].time.now_s - ended_s:.1f} s later"
        )
        print(f"  {kind} of {member.name}: {seen or 'nothing was seen of it'}; {took}", flush=True)

    async def _lasts(self) -> None:
        await asyncio.sleep(self._rng.uniform(*LASTS_S))

    async def _felt(self, sign: Callable[[], int]) -> int:
        """Waits for a sign of the fault; 0 if none comes."""
        deadline = asyncio.get_running_loop().time() + EFFECT_S_MAX
        while not (found := sign()):
            if asyncio.get_running_loop().time() > deadline:
                return 0
            await asyncio.sleep(0.02)
        await self._lasts()
        return found

    # --- the process ---

    async def _restart(self, member: Member) -> None:
        await asyncio.sleep(self._rng.choice((0.0, self._rng.uniform(*LASTS_S))))
        member.child.spawn()

    async def _kill(self, loads: Loads, member: Member) -> str:
        waiting = _in_flight(loads, member)
        member.child.kill()
        await self._restart(member)
        return f"{waiting} requests were on their way" if waiting else ""

    async def _lose_power(self, loads: Loads, member: Member) -> str:
        waiting = _in_flight(loads, member)
        # It must say nothing any more: a sync that is under way when the disk dies can return as if all were well.
        member.pause()
        await until(member.is_standing, what=f"{member.name} stands still", poll_s=0.02)
        member.disk.lose_power(member.child.kill)
        await self._restart(member)
        return f"{waiting} requests were on their way" if waiting else ""

    async def _terminate(self, loads: Loads, member: Member) -> str:
        waiting = _in_flight(loads, member)
        await self._stop(member)
        await self._restart(member)
        return f"{waiting} requests were on their way" if waiting else ""

    async def _stop(self, member: Member) -> None:
        status = await asyncio.to_thread(member.child.terminate)
        assert member.ends_with in (None, status), f"{member.name} ended with {status}:\n{member.child.log_tail()}"

    async def _change_build(self, loads: Loads, member: Member) -> str:
        """An upgrade goes so, one member after the other; some are taken back."""
        waiting = _in_flight(loads, member)
        await self._stop(member)
        is_other = member.build == self._other_build
        member.build = our_python() if is_other else self._other_build
        await self._restart(member)
        return f"{waiting} requests were on their way, {'this' if is_other else 'the other'} build has its place"

    async def _pause(self, loads: Loads, member: Member) -> str:
        member.pause()
        began_s = loads[0].time.now_s

        def left_waiting() -> int:
            """Answers that were under way when it stopped have come by then."""
            return _in_flight(loads, member) if loads[0].time.now_s > began_s + ANSWERS_ARRIVE_S else 0

        try:
            felt = await self._felt(left_waiting)
        finally:
            member.go_on()
        return f"{felt} requests found it standing" if felt else ""

    async def _kill_leader(self, loads: Loads, member: Member) -> str:
        leader = await upkeep.find_leader(self._cluster)
        if leader is None:
            return ""
        seen = await self._kill(loads, leader)
        return f"{leader.name} led, {seen}" if seen else ""

    # --- its disk ---

    async def _stall_disk(self, loads: Loads, member: Member) -> str:
        member.disk.stall()
        try:
            felt = await self._felt(lambda: int(member.is_waiting_for_disk()))
        finally:
            member.disk.resume()
        return "it waited for its disk" if felt else ""

    async def _slow_disk(self, loads: Loads, member: Member) -> str:
        waits = 0
        for _ in range(self._rng.randint(5, 25)):
            member.disk.stall()
            await asyncio.sleep(self._rng.uniform(0.02, 0.15))
            waits += member.is_waiting_for_disk()
            member.disk.resume()
            await asyncio.sleep(self._rng.uniform(0.0, 0.02))
        return f"it waited for its disk {waits} times" if waits else ""

    async def _fill_disk(self, loads: Loads, member: Member) -> str:
        log = member.child.log_path
        told = log.stat().st_size
        wrote_s = 0.0

        def complains() -> int:
            """Writes on meanwhile: a server has room in reserve."""
            nonlocal wrote_s
            if loads[0].time.now_s > wrote_s + 1:
                wrote_s = loads[0].time.now_s
                for load in loads:
                    load.write_much()
            with log.open("rb") as lines:
                lines.seek(told)
                return int(not member.child.is_running() or _NO_ROOM.search(lines.read()) is not None)

        try:
            await asyncio.to_thread(member.disk.fill)
            felt = await self._felt(complains)
        finally:
            member.disk.free()
        if not member.child.is_running():
            member.child.kill()  # it has ended by itself: nothing is left but its place
            member.child.spawn()
            return "it ended for want of room"
        return "it complained of it" if felt else ""

    # --- its link ---

    def _others(self, member: Member) -> list[str]:
        names = [CLIENTS, *(name for name in self._cluster.names if name != member.name)]
        if len(names) == 1:
            return names
        # From everybody, from the other members only, or from clients only.
        return self._rng.choice((names, names[1:], names[:1]))

    async def _hurt_link(self, pairs: list[tuple[str, str]], percent: int, what: str) -> str:
        for source, target in pairs:
            self._network.lose(source, target, percent)
        try:
            await self._felt(self._network.lost_count)
            lost = self._network.lost_count()
        finally:
            self._network.heal()
        return f"{lost} packets were lost {what}" if lost else ""

    async def _cut(self, loads: Loads, member: Member) -> str:
        others = self._others(member)
        pairs = [(member.name, other) for other in others] + [(other, member.name) for other in others]
        return await self._hurt_link(pairs, WHOLE, f"between it and {', '.join(others)}")

    async def _cut_one_way(self, loads: Loads, member: Member) -> str:
        others = self._others(member)
        if self._rng.random() < 0.5:
            pairs = [(member.name, other) for other in others]
            return await self._hurt_link(pairs, WHOLE, f"from it to {', '.join(others)}")
        return await self._hurt_link(
            [(other, member.name) for other in others], WHOLE, f"to it from {', '.join(others)}"
        )

    async def _lose_packets(self, loads: Loads, member: Member) -> str:
        others = [CLIENTS, *(name for name in self._cluster.names if name != member.name)]
        pairs = [(member.name, other) for other in others] + [(other, member.name) for other in others]
        return await self._hurt_link(pairs, self._rng.randint(*LOSS_PERCENT), "at random")

    async def _delay(self, loads: Loads, member: Member) -> str:
        delay_ms = self._rng.randint(*DELAY_MS)
        self._network.delay(member.name, delay_ms, delay_ms // 2)
        try:
            await self._felt(self._network.delayed_count)
            delayed = self._network.delayed_count()
        finally:
            self._network.end_delay()
        return f"{delayed} packets took {delay_ms} ms and more" if delayed else ""

    # --- its cluster ---

    async def _compact(self, loads: Loads, member: Member) -> str:
        return await upkeep.compact_and_defragment(member)

    async def _move_leader(self, loads: Loads, member: Member) -> str:
        return await upkeep.move_leader(self._cluster, member)

    async def _replace(self, loads: Loads, member: Member) -> str:
        return await upkeep.replace(self._cluster, member)

    # --- a client ---

    async def _kill_client(self, loads: Loads, member: Member) -> str:
        waiting = [load for load in loads if load.in_flight(member.host.ip)]
        return self._rng.choice(waiting).kill_client(member.host.ip) if waiting else ""
