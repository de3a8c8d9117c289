"""Measures Raft appends between two members, over our peer protocol and over a gRPC stream.

python -m integration.bench.peer_link [--rounds N] [--seconds S]

A leader process and a follower process exchange the same messages over each transport, in alternating rounds. The table
shows the median rate and the leader's CPU time per append, for several numbers of appends in flight.
"""

from __future__ import annotations

import argparse
import asyncio
import statistics
import subprocess
import sys
import time
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Callable, Sequence
from pathlib import Path
from typing import Final

import grpc.aio

from etcdcore.raft.encoding import decode_message, encode_message
from etcdcore.raft.messages import MSG_APPEND, MSG_APPEND_RESPONSE, Entry, Message
from etcdcore.types import LogIndex, MemberId, Term
from integration.etcd.cluster.endpoints import Endpoint
from integration.peers.build import build_name, our_python
from integration.peers.process import free_port
from tests.waiting import until

ROOT: Final = Path(__file__).parents[2]
LEADER, FOLLOWER = MemberId(1), MemberId(2)
METHOD: Final = "/bench.Peer/Messages"
LOADS: Final = ((1, 1), (8, 20), (64, 20))
"""The number of appends in flight and the number of entries per append, for each load."""
ENTRY_BYTES: Final = 300
"""Roughly the size of the log entry that creates a small znode."""


def response_to(message: Message) -> Message:
    """Returns the follower's response that accepts all entries of an append."""
    index = LogIndex(message.index + len(message.entries))
    return Message(MSG_APPEND_RESPONSE, LEADER, FOLLOWER, message.term, index)


class Link(ABC):
    """The leader's end of a connection to the follower. It calls `answered` for each response."""

    answered: Callable[[], None]

    @abstractmethod
    def send(self, message: Message) -> None:
        """Queues a message for the follower without blocking."""


class PeerLink(Endpoint, Link):
    """A link over etcdcore's peer transport. In the follower's process, it responds to each append."""

    def messages_received(self, messages: Sequence[Message]) -> None:
        if self.member_id == FOLLOWER:
            self.transport.send([response_to(message) for message in messages])
        else:
            for _ in messages:
                self.answered()

    def send(self, message: Message) -> None:
        self.transport.send([message])


class GrpcLink(Link):
    """A link over one long-lived bidirectional gRPC stream, like an etcd client's watch stream."""

    def __init__(self, channel: grpc.aio.Channel) -> None:
        self._waiting: Final[asyncio.Queue[bytes]] = asyncio.Queue()
        self._call: Final = channel.stream_stream(METHOD)(self._requests())

    async def _requests(self) -> AsyncIterator[bytes]:
        while True:
            yield await self._waiting.get()

    def send(self, message: Message) -> None:
        self._waiting.put_nowait(encode_message(message))

    async def serve(self) -> None:
        async for data in self._call:
            decode_message(data)
            self.answered()


async def _answer_stream(requests: AsyncIterator[bytes], context: object) -> AsyncIterator[bytes]:
    async for data in requests:
        yield encode_message(response_to(decode_message(data)))


async def follow(own_port: int, leader_port: int, grpc_port: int) -> None:
    """Runs the follower on both transports until its process is killed."""
    server = grpc.aio.server()
    handler = grpc.stream_stream_rpc_method_handler(_answer_stream)
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("bench.Peer", {"Messages": handler}),))
    server.add_insecure_port(f"127.0.0.1:{grpc_port}")
    await server.start()
    own = PeerLink(FOLLOWER, url=f"http://127.0.0.1:{own_port}")
    async with own.served():
        own.set_peers(Endpoint(LEADER, url=f"http://127.0.0.1:{leader_port}"))
        await asyncio.Event().wait()


async def measure(link: Link, in_flight: int, entry_count: int, seconds: float) -> tuple[float, float]:
    """Returns the appends per second over a link, and this process's CPU time per append in microseconds."""
    entries = [Entry(LogIndex(number + 1), Term(1), data=b"e" * ENTRY_BYTES) for number in range(entry_count)]
    loop = asyncio.get_running_loop()
    done: asyncio.Future[None] = loop.create_future()
    count = 0
    began_s, began_cpu_s = time.perf_counter(), time.process_time()

    def answered() -> None:
        nonlocal count
        count += 1
        if time.perf_counter() - began_s < seconds:
            link.send(Message(MSG_APPEND, FOLLOWER, LEADER, Term(1), entries=list(entries)))
        elif not done.done():
            done.set_result(None)

    link.answered = answered
    count = -in_flight
    for _ in range(in_flight):
        answered()
    await done
    took_s, cpu_s = time.perf_counter() - began_s, time.process_time() - began_cpu_s
    link.answered = lambda: None
    await asyncio.sleep(0.1)  # Let the appends in flight drain.
    return count / took_s, cpu_s / count * 1e6


async def lead(own_port: int, follower_port: int, grpc_port: int, rounds: int, seconds: float) -> None:
    """Runs the leader, which measures both transports and prints the table."""
    own = PeerLink(LEADER, url=f"http://127.0.0.1:{own_port}")
    found: dict[tuple[str, int, int], list[tuple[float, float]]] = {}
    async with (
        own.served(),
        grpc.aio.insecure_channel(f"127.0.0.1:{grpc_port}") as channel,
        asyncio.TaskGroup() as group,
    ):
        own.set_peers(Endpoint(FOLLOWER, url=f"http://127.0.0.1:{follower_port}"))
        await until(lambda: bool(own.transport.active()), what="the follower is connected")
        stream = GrpcLink(channel)
        serving = group.create_task(stream.serve())
        for _ in range(rounds):
            for load in LOADS:
                for name, link in (("peer protocol", own), ("gRPC stream", stream)):
                    found.setdefault((name, *load), []).append(await measure(link, *load, seconds))
        serving.cancel()
    print(f"{build_name()}\n\n| transport | in flight | entries per append | appends/s | leader's CPU µs per append |")
    print("|---|---|---|---|---|")
    for (name, in_flight, entry_count), figures in sorted(found.items(), key=lambda item: item[0][1:]):
        rate, cost_us = (statistics.median(each) for each in zip(*figures, strict=True))
        print(f"| {name} | {in_flight} | {entry_count} | {rate:,.0f} | {cost_us:.0f} |")


def _program(function: str, *values: float) -> str:
    """Returns Python code that runs a function of this module.

    The code appends the checkout to `sys.path`, so the installed build under test takes precedence over the sources.
    """
    arguments = ", ".join(map(str, values))
    return (
        f"import sys, uvloop; sys.path.append({str(ROOT)!r}); from integration.bench import peer_link as bench; "
        f"uvloop.run(bench.{function}({arguments}))"
    )


def main() -> int:
    """Starts the follower and the leader, on the build that ZKBRIDGE_TEST_PYTHON names or else on these sources."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=1.0, help="the length of a round")
    options = parser.parse_args()
    leader, follower, stream = (free_port() for _ in range(3))
    following = subprocess.Popen([*our_python(), "-c", _program("follow", follower, leader, stream)])
    try:
        program = _program("lead", leader, follower, stream, options.rounds, options.seconds)
        return subprocess.run([*our_python(), "-c", program], check=False).returncode
    finally:
        following.kill()
        following.wait()


if __name__ == "__main__":
    sys.exit(main())
