"""Measures the latency that connected clients see while all clients of a killed member reconnect at once.

python -m integration.bench.storm [--clients N] [--steady N] [--seconds S] [--real]

The exit status is 1 if a client of a surviving member loses its connection. `--real` measures ZooKeeper instead.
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

from integration.bench.steady_clients import HEAD, PING, TIMEOUT_MS, Address, SessionClient, SteadyClients
from integration.peers.build import build_name
from integration.peers.quorum import OurMember, Quorum, QuorumMember, RealMember

DIALING_MAX: Final = 100
"""The number of clients that open their sessions concurrently, before the member is killed."""


async def open_sessions(clients: Sequence[SessionClient], address: Address) -> None:
    """Opens the clients' sessions gradually, as in normal operation."""
    waiting = list(reversed(clients))

    async def dial() -> None:
        while waiting:
            await waiting.pop().attach(address)

    async with asyncio.TaskGroup() as group:
        for _ in range(DIALING_MAX):
            group.create_task(dial(), name="dial")


async def keep_alive(clients: Sequence[SessionClient]) -> None:
    """Pings on every client's connection periodically, until cancelled."""
    while True:
        await asyncio.sleep(TIMEOUT_MS / 4000)
        for client in clients:
            client.send(PING)


async def reconnect_clients(count: int, dying: Address, others: Sequence[Address], pipe: Connection) -> None:
    """Opens `count` sessions on the member that will be killed, and later moves them all to the other members.

    Reports the end of each phase on `pipe`. Waits for a message on `pipe` before it moves the sessions.
    """
    clients = [SessionClient() for _ in range(count)]
    async with asyncio.TaskGroup() as group:
        group.create_task(keep_alive(clients), name="keep alive")
        await open_sessions(clients, dying)
        pipe.send("opened")
        await asyncio.to_thread(pipe.recv)
        async with asyncio.TaskGroup() as storm:
            for number, client in enumerate(clients):
                storm.create_task(client.attach(others[number % len(others)]), name="attach")
        pipe.send("attached")


def run_reconnecting_clients(count: int, dying: Address, others: Sequence[Address], pipe: Connection) -> None:
    """Runs `reconnect_clients` as a separate process, so that it does not delay the clients that measure latency."""
    uvloop.run(reconnect_clients(count, dying, others, pipe))


async def measure(quorum: Quorum, options: argparse.Namespace) -> int:
    """Kills a follower, and prints the latencies of the other members' clients.

    Returns the number of connections that those clients lost.
    """
    dying: QuorumMember = quorum.with_mode("follower")
    others: list[Address] = [("127.0.0.1", member.port) for member in quorum.members if member is not dying]
    steady = SteadyClients(options.steady)
    pipe, child_pipe = Pipe()
    with child_pipe:
        child_arguments = (options.clients, ("127.0.0.1", dying.port), others, child_pipe)
        get_context("spawn").Process(target=run_reconnecting_clients, args=child_arguments, daemon=True).start()
    await asyncio.to_thread(pipe.recv)
    await steady.start(others)
    await asyncio.sleep(1)
    steady.row("warm-up")
    await asyncio.sleep(options.seconds)
    print(f"{HEAD}\n{steady.row('before')}", flush=True)
    await asyncio.to_thread(dying.child.kill)
    began = time.monotonic()
    pipe.send("dead")
    await asyncio.to_thread(pipe.recv)
    took_s = time.monotonic() - began
    print(steady.row(f"while {options.clients:,} clients reconnect"))
    await asyncio.sleep(options.seconds)
    print(steady.row("after"))
    lost = steady.lost_count
    print(f"\nall sessions were resumed after {took_s:.1f} s; connections lost by the steady clients: {lost}")
    return lost


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m integration.bench.storm")
    parser.add_argument("--clients", type=int, default=10_000, help="the number of clients of the killed member")
    parser.add_argument("--steady", type=int, default=50, help="the number of clients whose latency is measured")
    parser.add_argument(
        "--seconds", type=float, default=5.0, help="how long to measure before and after the reconnects"
    )
    parser.add_argument("--real", action="store_true", help="measure ZooKeeper instead of zkbridge")
    options = parser.parse_args(arguments)
    kind = RealMember if options.real else OurMember
    print(f"{'ZooKeeper' if options.real else 'zkbridge: ' + build_name()}; members: 3\n")
    with tempfile.TemporaryDirectory(prefix="zkbridge-bench-") as name, Quorum(kind, Path(name)) as quorum:
        return 1 if uvloop.run(measure(quorum, options)) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
