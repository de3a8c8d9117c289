"""Injects faults, such as kills, partitions and full disks, into one server at a time while clients send requests.

Each fault is repaired afterwards. Its method returns a description of the effect, such as "12 requests were in flight",
or "" if no effect was seen. A fault without an effect is not counted, and another fault is injected instead.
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
from integration.faults.network import CLIENTS, TOTAL_LOSS
from integration.peers.build import our_python
from tests.waiting import until

EFFECT_S_MAX: Final = 10.0
"""How long to wait for a fault to have a visible effect. A fault that has no effect by then is not counted."""
DISK_FAULTS: Final = frozenset({"power loss", "stalled disk", "slow disk", "full disk"})
ETCD_FAULTS: Final = frozenset({"compaction", "moved leader", "replaced member"})
ANSWERS_ARRIVE_S: Final = 0.1
PROLONG_S: Final = (0.05, 2.5)
"""How long a fault continues after its effect is seen: from almost no time to several election timeouts."""
DELAY_MS: Final = (20, 250)
LOSS_PERCENT: Final = (5, 50)
Loads = Sequence[Load]
_DISK_FULL: Final = re.compile(rb"(?i)no space|not enough space|no room")


def _in_flight(loads: Loads, member: Member) -> int:
    return sum(load.in_flight(member.host.ip) for load in loads)


class Injections:
    """Injects faults one at a time and counts them by kind."""

    def __init__(self, cluster: Cluster, rng: Random, only: str | None = None, other_build: Sequence[str] = ()) -> None:
        """`only` restricts the injections to the kind of fault with that name.

        `other_build` is the command that starts the Python interpreter of another zkbridge version. If it is given, one
        kind of fault restarts a server on the other version.
        """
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
            "partition": self._partition,
            "one-way partition": self._partition_one_way,
            "packet loss": self._lose_packets,
            "slow link": self._delay,
            "dead client": self._kill_client,
        }
        self.gaps_s: Final[defaultdict[str, list[float]]] = defaultdict(list)
        """For each kind of fault, the longest time in each injection without an acknowledged write."""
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
        """Injects a fault of a kind that has been used least. Then waits until all servers serve and all clients get
        replies.
        """
        fewest = min(self.counts[kind] + self.without_effect[kind] for kind in self.kinds)
        kind = self._rng.choice(
            [kind for kind in self.kinds if self.counts[kind] + self.without_effect[kind] == fewest]
        )
        members = [
            member
            for member in self._cluster.members
            if (member.keeps_data or kind not in DISK_FAULTS) and (member.has_etcd or kind not in ETCD_FAULTS)
        ]
        member = self._rng.choice(members)
        await until(lambda: _in_flight(loads, member) > 0, what=f"a request to {member.name} is in flight", poll_s=0.02)
        began_s = loads[0].time.now_s
        seen = await self.kinds[kind](loads, member)
        loads[0].time.trace(f"FAULT {kind} of {member.name}: {seen or 'no visible effect'}")
        (self.counts if seen else self.without_effect)[kind] += 1
        ended_s = loads[0].time.now_s
        await self._cluster.wait_serving()
        for load in loads:
            await load.wait_progress()
        gap_s = max(load.write_gap_s(began_s) for load in loads)
        if seen:
            self.gaps_s[kind].append(gap_s)
        recovery_s = loads[0].time.now_s - ended_s
        took = f"no write for {gap_s:.2f} s, {ended_s - began_s:.1f} s, healthy {recovery_s:.1f} s later"
        print(f"  {kind} of {member.name}: {seen or 'no visible effect'}; {took}", flush=True)

    async def _prolong(self) -> None:
        await asyncio.sleep(self._rng.uniform(*PROLONG_S))

    async def _wait_for_effect(self, sign: Callable[[], int]) -> int:
        """Polls `sign` until it returns a nonzero value, lets the fault last a little longer, and returns the value.

        Returns 0 on timeout.
        """
        deadline = asyncio.get_running_loop().time() + EFFECT_S_MAX
        while not (found := sign()):
            if asyncio.get_running_loop().time() > deadline:
                return 0
            await asyncio.sleep(0.02)
        await self._prolong()
        return found

    # --- the process ---

    async def _restart(self, member: Member) -> None:
        await asyncio.sleep(self._rng.choice((0.0, self._rng.uniform(*PROLONG_S))))
        member.child.spawn()

    async def _kill(self, loads: Loads, member: Member) -> str:
        waiting = _in_flight(loads, member)
        member.child.kill()
        await self._restart(member)
        return f"{waiting} requests were in flight" if waiting else ""

    async def _lose_power(self, loads: Loads, member: Member) -> str:
        waiting = _in_flight(loads, member)
        # Pause the server first: a sync that is running when the disk dies may still report success.
        member.pause()
        await until(member.is_paused, what=f"{member.name} is paused", poll_s=0.02)
        member.disk.lose_power(member.child.kill)
        await self._restart(member)
        return f"{waiting} requests were in flight" if waiting else ""

    async def _terminate(self, loads: Loads, member: Member) -> str:
        waiting = _in_flight(loads, member)
        await self._stop(member)
        await self._restart(member)
        return f"{waiting} requests were in flight" if waiting else ""

    async def _stop(self, member: Member) -> None:
        status = await asyncio.to_thread(member.child.terminate)
        assert member.ends_with in (None, status), f"{member.name} ended with {status}:\n{member.child.log_tail()}"

    async def _change_build(self, loads: Loads, member: Member) -> str:
        """Restarts the server on the other zkbridge version, as a rolling upgrade or a rollback does."""
        waiting = _in_flight(loads, member)
        await self._stop(member)
        is_other = member.build == self._other_build
        member.build = our_python() if is_other else self._other_build
        await self._restart(member)
        return f"{waiting} requests were in flight, {'this' if is_other else 'the other'} build runs now"

    async def _pause(self, loads: Loads, member: Member) -> str:
        member.pause()
        began_s = loads[0].time.now_s

        def left_waiting() -> int:
            """Counts the requests that wait for the paused server, once its last replies have arrived."""
            return _in_flight(loads, member) if loads[0].time.now_s > began_s + ANSWERS_ARRIVE_S else 0

        try:
            effect = await self._wait_for_effect(left_waiting)
        finally:
            member.resume()
        return f"{effect} requests waited during the pause" if effect else ""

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
            effect = await self._wait_for_effect(lambda: int(member.is_waiting_for_disk()))
        finally:
            member.disk.resume()
        return "it waited for its disk" if effect else ""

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
        log_offset = log.stat().st_size
        wrote_s = 0.0

        def has_reported() -> int:
            """Returns 1 if the server has exited or has logged that its disk is full, and 0 otherwise.

            Also writes large values once a second, to use up the disk space that the server has preallocated.
            """
            nonlocal wrote_s
            if loads[0].time.now_s > wrote_s + 1:
                wrote_s = loads[0].time.now_s
                for load in loads:
                    load.write_large_values()
            with log.open("rb") as lines:
                lines.seek(log_offset)
                return int(not member.child.is_running() or _DISK_FULL.search(lines.read()) is not None)

        try:
            await asyncio.to_thread(member.disk.fill)
            effect = await self._wait_for_effect(has_reported)
        finally:
            member.disk.free()
        if not member.child.is_running():
            member.child.kill()  # The process has exited. This only reaps it.
            member.child.spawn()
            return "it exited for lack of space"
        return "it logged the full disk" if effect else ""

    # --- its link ---

    def _others(self, member: Member) -> list[str]:
        names = [CLIENTS, *(name for name in self._cluster.names if name != member.name)]
        if len(names) == 1:
            return names
        # Partition it from all hosts, from the other members only, or from the clients only.
        return self._rng.choice((names, names[1:], names[:1]))

    async def _drop_packets(self, pairs: list[tuple[str, str]], percent: int, what: str) -> str:
        for source, target in pairs:
            self._network.lose(source, target, percent)
        try:
            await self._wait_for_effect(self._network.lost_count)
            lost = self._network.lost_count()
        finally:
            self._network.heal()
        return f"{lost} packets were lost {what}" if lost else ""

    async def _partition(self, loads: Loads, member: Member) -> str:
        others = self._others(member)
        pairs = [(member.name, other) for other in others] + [(other, member.name) for other in others]
        return await self._drop_packets(pairs, TOTAL_LOSS, f"between it and {', '.join(others)}")

    async def _partition_one_way(self, loads: Loads, member: Member) -> str:
        others = self._others(member)
        if self._rng.random() < 0.5:
            pairs = [(member.name, other) for other in others]
            return await self._drop_packets(pairs, TOTAL_LOSS, f"from it to {', '.join(others)}")
        return await self._drop_packets(
            [(other, member.name) for other in others], TOTAL_LOSS, f"to it from {', '.join(others)}"
        )

    async def _lose_packets(self, loads: Loads, member: Member) -> str:
        others = [CLIENTS, *(name for name in self._cluster.names if name != member.name)]
        pairs = [(member.name, other) for other in others] + [(other, member.name) for other in others]
        return await self._drop_packets(pairs, self._rng.randint(*LOSS_PERCENT), "at random")

    async def _delay(self, loads: Loads, member: Member) -> str:
        delay_ms = self._rng.randint(*DELAY_MS)
        self._network.delay(member.name, delay_ms, delay_ms // 2)
        try:
            await self._wait_for_effect(self._network.delayed_count)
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
