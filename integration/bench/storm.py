"""A member dies, and all its clients come to the others at once: what do those see who are connected there?

python -m integration.bench.storm [--clients N] [--steady N] [--seconds S] [--real]

Run by hand. Exits with 1 if a connected client loses its connection. `--real` asks the same of ZooKeeper.
"""

from __future__ import annotations

import argparse
import asyncio
import sys
import tempfile
import time
from collections.abc import Sequence
from multiprocessing import Pipe, get_context
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Final

import uvloop

from integration.bench.crowd import HEAD, PING, TIMEOUT_MS, Address, SessionClient, SteadyCrowd
from integration.peers.build import build_name
from integration.peers.quorum import OurMember, Quorum, QuorumMember, RealMember

DIALING_MAX: Final = 100
"""So many open their sessions at a time, before the storm."""


async def open_sessions(clients: Sequence[SessionClient], address: Address) -> None:
    """In turn, as clients come on a common day."""
    waiting = list(reversed(clients))

    async def dial() -> None:
        while waiting:
            await waiting.pop().attach(address)

    async with asyncio.TaskGroup() as group:
        for _ in range(DIALING_MAX):
            group.create_task(dial(), name="dial")


async def keep_alive(clients: Sequence[SessionClient]) -> None:
    """Pings for all of them, until it is cancelled."""
    while True:
        await asyncio.sleep(TIMEOUT_MS / 4000)
        for client in clients:
            client.send(PING)


async def be_crowd(count: int, dying: Address, others: Sequence[Address], line: Connection) -> None:
    """The clients of the member that dies. They tell `line` when they have their sessions, and go on when it says."""
    clients = [SessionClient() for _ in range(count)]
    async with asyncio.TaskGroup() as group:
        group.create_task(keep_alive(clients), name="keep alive")
        await open_sessions(clients, dying)
        line.send("opened")
        await asyncio.to_thread(line.recv)
        async with asyncio.TaskGroup() as storm:
            for number, client in enumerate(clients):
                storm.create_task(client.attach(others[number % len(others)]), name="attach")
        line.send("attached")


def run_crowd(count: int, dying: Address, others: Sequence[Address], line: Connection) -> None:
    """A process of its own, until it is ended. On the steady clients' loop these would be all that is measured."""
    uvloop.run(be_crowd(count, dying, others, line))


async def measure(quorum: Quorum, options: argparse.Namespace) -> int:
    """Prints what was seen; returns how many connections were lost."""
    dying: QuorumMember = quorum.with_mode("follower")
    others: list[Address] = [("127.0.0.1", member.port) for member in quorum.members if member is not dying]
    steady = SteadyCrowd(options.steady)
    line, crowds_end = Pipe()
    with crowds_end:
        told = (options.clients, ("127.0.0.1", dying.port), others, crowds_end)
        get_context("spawn").Process(target=run_crowd, args=told, daemon=True).start()
    await asyncio.to_thread(line.recv)
    await steady.begin(others)
    await asyncio.sleep(1)
    steady.row("while they begin")
    await asyncio.sleep(options.seconds)
    print(f"{HEAD}\n{steady.row('before')}", flush=True)
    await asyncio.to_thread(dying.child.kill)
    began = time.monotonic()
    line.send("dead")
    await asyncio.to_thread(line.recv)
    took_s = time.monotonic() - began
    print(steady.row(f"while {options.clients:,} come"))
    await asyncio.sleep(options.seconds)
    print(steady.row("after"))
    lost = steady.lost_count
    print(f"\nall have their sessions after {took_s:.1f} s; connections lost of those who were connected: {lost}")
    return lost


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m integration.bench.storm")
    parser.add_argument("--clients", type=int, default=10_000, help="of the member that dies")
    parser.add_argument("--steady", type=int, default=50, help="clients of the other members")
    parser.add_argument("--seconds", type=float, default=5.0, help="to measure before and after")
    parser.add_argument("--real", action="store_true", help="ask ZooKeeper")
    options = parser.parse_args(arguments)
    kind = RealMember if options.real else OurMember
    print(f"{'ZooKeeper' if options.real else 'zkbridge: ' + build_name()}; members: 3\n")
    with tempfile.TemporaryDirectory(prefix="zkbridge-bench-") as name, Quorum(kind, Path(name)) as quorum:
        return 1 if uvloop.run(measure(quorum, options)) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
