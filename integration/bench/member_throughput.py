"""Measures how many puts per second a single member commits and applies, with a real WAL and real syncs.

    python -m integration.bench.member_throughput DATA_DIR [--seconds 5] [--in-flight 1000] [--value-bytes 256]
        [--known] [--profile]

`--known` submits the puts as zkbridge does: the caller already knows which keys change, so the member builds no events.
"""

import argparse
import asyncio
import cProfile
import pstats
import time
from pathlib import Path
from typing import Final, final

import uvloop

from etcdcore import CoreError, Member, MemberConfig, Outcome, Proposal, Put

KEYS: Final = 10_000


@final
class Load:
    def __init__(self, member: Member, value_bytes: int, is_known: bool) -> None:
        self.member = member
        self.value = bytes(value_bytes)
        self.is_known = is_known
        self.keys = [b"/zk/n/bench/%06d" % number for number in range(KEYS)]
        self.applied_count = 0
        self.is_stopped = False
        self.put = PutProposal(self)

    def submit_next(self) -> None:
        self.member.submit(Put(self.keys[self.applied_count % KEYS], self.value), self.put)


@final
class PutProposal(Proposal):
    """Counts each applied put and submits the next put. All puts share one instance, which keeps no per-put state."""

    def __init__(self, load: Load) -> None:
        self.load = load

    def knows_changes(self) -> bool:
        return self.load.is_known

    def applied(self, result: Outcome | int) -> None:
        load = self.load
        load.applied_count += 1
        if not load.is_stopped:
            load.submit_next()

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        raise error


async def measure(arguments: argparse.Namespace) -> None:
    member = Member.open(MemberConfig(arguments.data_dir))
    async with asyncio.TaskGroup() as group:
        group.create_task(member.serve(), name="member")
        await member.wait_writable()
        load = Load(member, arguments.value_bytes, arguments.known)
        profile = cProfile.Profile() if arguments.profile else None
        if profile is not None:
            profile.enable()
        started, cpu = time.monotonic(), time.thread_time()
        for _ in range(arguments.in_flight):
            load.submit_next()
        for _ in range(arguments.seconds):
            before = load.applied_count
            await asyncio.sleep(1)
            print(f"{load.applied_count - before} puts in a second")
        load.is_stopped = True
        elapsed, cpu = time.monotonic() - started, time.thread_time() - cpu
        if profile is not None:
            profile.disable()
            pstats.Stats(profile).sort_stats("tottime").print_stats(25)
        rate = load.applied_count / elapsed
        cpu_us = cpu / load.applied_count * 1e6
        print(f"{rate:.0f} puts/s of {arguments.value_bytes} bytes, {cpu_us:.2f} us of event-loop CPU each")
        await member.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data_dir", type=Path)
    parser.add_argument("--seconds", type=int, default=5)
    parser.add_argument("--in-flight", type=int, default=1000)
    parser.add_argument("--value-bytes", type=int, default=256)
    parser.add_argument("--known", action="store_true")
    parser.add_argument("--profile", action="store_true")
    uvloop.run(measure(parser.parse_args()))


if __name__ == "__main__":
    main()
