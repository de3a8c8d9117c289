"""Measures how long pipelined writes pause when the ensemble loses its leader, and checks every reply.

python -m integration.bench.lost_leader [--how kill|term|cut] [--rounds N] [--clients N]

In each round, clients of the two followers write in bursts, and some writes are meant to be refused. The leader is then
killed or stopped, the longest gap between two acknowledged writes is recorded, and the member is restarted.

With `--how cut` the leader keeps running, but the connections on which the followers forward writes to it are reset.
That needs root. The exit status is 1 if a gap exceeds its target, a reply is wrong or missing, or a client loses its
connection or session.
"""

from __future__ import annotations

import argparse
import asyncio
import statistics
import struct
import subprocess
import sys
import tempfile
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import uvloop

from integration.bench.steady_clients import DATA, EPHEMERAL, OPEN, Address, ExpiredError, SessionClient
from integration.peers.build import build_name
from integration.peers.quorum import OurMember, Quorum, QuorumMember
from zkbridge import errors, opcodes
from zkbridge.jute.records import CreateRequest, SetDataRequest, SetDataResponse

PAUSE_S: Final = 0.01
"""The pause between a client's bursts. It keeps the servers busy without building a queue."""
REFUSED_EVERY: Final = 4
"""One write in this many carries a wrong expected version, so the server must refuse that write."""
SETTLE_S: Final = 1.0
"""The load runs for this long before the leader fails, and again after all clients have resumed."""
WAIT_TIMEOUT_S: Final = 60.0
HEADER: Final = struct.Struct(">iqi")
CLOSE: Final = struct.pack(">ii", 0, opcodes.CLOSE_SESSION)
NO_VERSION: Final = -1
WRONG_SHOWN_MAX: Final = 5
TARGETS_MS: Final[Mapping[str, Callable[[int], tuple[float, float]]]] = {
    "kill": lambda election_ms: (1.5 * election_ms, 3.0 * election_ms),
    "cut": lambda election_ms: (1.5 * election_ms, 3.0 * election_ms),
    "term": lambda election_ms: (100.0, 3.0 * election_ms),
}
"""For each kind of failure, a function from the election timeout to the longest acceptable pause in writes.

The function returns two limits: one for the median round and one for the worst round.
"""


class Gaps:
    """Tracks the longest time between two acknowledged writes, over all clients."""

    def __init__(self) -> None:
        self.longest_s = 0.0
        self._last_s = 0.0

    def reset(self) -> None:
        """Resets the longest time between writes. The time since the last acknowledged write still counts."""
        self.longest_s = 0.0

    def acknowledged(self) -> None:
        """Records that a client has received the reply to a successful write."""
        now_s = asyncio.get_running_loop().time()
        self.longest_s = max(self.longest_s, now_s - self._last_s)
        self._last_s = now_s


@dataclass(frozen=True, slots=True)
class Outcome:
    """The fields of a write's reply that are checked. `version` is the znode's new data version, or NO_VERSION."""

    xid: int
    code: int
    version: int


class PipeliningClient(SessionClient):
    """A client that writes its own znode in pipelined bursts and checks each reply.

    Each write expects the data version that the previous one produced, so a write that is lost or applied twice makes
    the following replies wrong. `unanswered` holds the expected replies of the writes in flight.
    """

    def __init__(self, path: str, burst: int, gaps: Gaps) -> None:
        super().__init__()
        self.unanswered: Final[deque[Outcome]] = deque()
        self.wrong: Final[list[str]] = []
        self.reply_count = 0
        self.refused_count = 0
        self.burst_count = 0
        self._path: Final = path
        self._burst: Final = burst
        self._gaps: Final = gaps
        self._xid = 0
        self._version = 0
        self._is_stopping = False

    def start(self) -> None:
        """Creates this client's znode. The client sends its first burst of writes when the reply arrives."""
        self._request(opcodes.CREATE, CreateRequest(self._path, DATA, OPEN, EPHEMERAL).encode(), 0, NO_VERSION)

    def stop(self) -> None:
        """Stops sending bursts after the current one."""
        self._is_stopping = True

    def close_session(self) -> None:
        """Closes the session, and with it the connection."""
        self._request(opcodes.CLOSE_SESSION, b"", 0, NO_VERSION)

    def reply_received(self, frame: bytes) -> None:
        xid, _, code = HEADER.unpack_from(frame)
        self.reply_count += 1
        expected = self.unanswered.popleft()
        is_set = expected.version != NO_VERSION and code == 0
        version = SetDataResponse.decode(frame[HEADER.size :]).stat.version if is_set else NO_VERSION
        found = Outcome(xid, code, version)
        if found != expected:
            self.wrong.append(f"{self._path}: expected {expected}, got {found}")
        if code == 0:
            self._gaps.acknowledged()
        else:
            self.refused_count += 1
        if not self.unanswered:
            self.burst_count += 1
            if not self._is_stopping:
                asyncio.get_running_loop().call_later(PAUSE_S, self._write)

    def _write(self) -> None:
        for number in range(self._burst):
            if number % REFUSED_EVERY == REFUSED_EVERY - 1:
                self._set(self._version + 1, errors.BAD_VERSION, NO_VERSION)
            else:
                self._set(self._version, 0, self._version + 1)
                self._version += 1

    def _set(self, version: int, code: int, new_version: int) -> None:
        self._request(opcodes.SET_DATA, SetDataRequest(self._path, DATA, version).encode(), code, new_version)

    def _request(self, opcode: int, record: bytes, code: int, version: int) -> None:
        self._xid += 1
        self.unanswered.append(Outcome(self._xid, code, version))
        self.send(struct.pack(">ii", self._xid, opcode) + record)


@dataclass(frozen=True, slots=True)
class Round:
    """The results of one failure of the leader."""

    gap_ms: float
    writes: int
    refused: int
    connections_lost: int
    unknown: int
    wrong: list[str]
    sessions_lost: int


async def wait_for_all(clients: Sequence[PipeliningClient], is_done: Callable[[PipeliningClient], bool]) -> None:
    """Waits until `is_done` holds for every connected client.

    It returns silently on timeout, because the caller counts the missing replies.
    """
    deadline_s = asyncio.get_running_loop().time() + WAIT_TIMEOUT_S
    while not all(client.lost_count or is_done(client) for client in clients):
        if asyncio.get_running_loop().time() > deadline_s:
            return
        await asyncio.sleep(PAUSE_S)


async def move(leader_client: SessionClient, address: Address) -> int:
    """Resumes the session of one of the old leader's clients on another member. Returns 1 if it has expired, else 0."""
    try:
        await leader_client.attach(address)
    except ExpiredError:
        return 1
    return 0


def reset_peer_connections(leader: QuorumMember) -> None:
    """Resets the followers' connections to the leader's quorum port."""
    (line,) = [line for line in leader.members if line.startswith(f"server.{leader.server_id}=")]
    port = line.split(":")[1]
    done = subprocess.run(["ss", "-HKtn", "sport", "=", f":{port}"], capture_output=True, text=True, check=True)
    assert port in done.stdout, f"no connection was reset: {done.stderr or 'none is open, or the kernel lacks ss -K'}"


FAILURES: Final[Mapping[str, Callable[[QuorumMember], object]]] = {
    "kill": QuorumMember.kill,
    "term": QuorumMember.stop,
    "cut": reset_peer_connections,
}


async def lose_leader(quorum: Quorum, leader: QuorumMember, options: argparse.Namespace) -> Round:
    """Runs one round: starts the load, makes the leader fail, and checks the replies. Does not restart the member."""
    others: list[Address] = [("127.0.0.1", member.port) for member in quorum.members if member is not leader]
    gaps = Gaps()
    clients = [PipeliningClient(f"/lost-{number}", options.burst, gaps) for number in range(options.clients)]
    leader_clients = [SessionClient() for _ in range(options.visitors)]
    for number, client in enumerate(clients):
        await client.attach(others[number % len(others)])
        client.start()
    for leader_client in leader_clients:
        await leader_client.attach(("127.0.0.1", leader.port))
    await asyncio.sleep(SETTLE_S)

    sessions_lost = 0
    gaps.reset()
    before = {client: client.burst_count for client in clients}
    await asyncio.to_thread(FAILURES[options.how], leader)
    if not leader.child.is_running():
        moves = [
            move(leader_client, others[number % len(others)]) for number, leader_client in enumerate(leader_clients)
        ]
        sessions_lost = sum(await asyncio.gather(*moves))
    # The burst in flight may have been committed before the failure, so wait for the next one too.
    await wait_for_all(clients, lambda client: client.burst_count > before[client] + 1)
    await asyncio.sleep(SETTLE_S)
    gap_ms = gaps.longest_s * 1000

    for client in clients:
        client.stop()
    await wait_for_all(clients, lambda client: not client.unanswered)
    found = Round(
        gap_ms,
        sum([client.reply_count for client in clients]),
        sum([client.refused_count for client in clients]),
        sum([client.lost_count for client in clients]),
        sum([len(client.unanswered) for client in clients]),
        [text for client in clients for text in client.wrong],
        sessions_lost,
    )
    for client in clients:
        client.close_session()
    for leader_client in leader_clients:
        leader_client.send(CLOSE)
    return found


async def measure(quorum: Quorum, options: argparse.Namespace) -> list[Round]:
    """Runs all rounds, and restarts the former leader after each."""
    rounds: list[Round] = []
    for number in range(1, options.rounds + 1):
        leader = quorum.leader()
        found = await lose_leader(quorum, leader, options)
        rounds.append(found)
        print(f"round {number}: {found.gap_ms:.0f} ms", *found.wrong[:WRONG_SHOWN_MAX], sep="\n", flush=True)
        if not leader.child.is_running():
            await asyncio.to_thread(leader.start)
    return rounds


def report(rounds: Sequence[Round], options: argparse.Namespace) -> bool:
    """Prints the results. Returns True if the pauses in writes meet their targets and nothing was lost or wrong."""
    election_ms = options.election_timeout
    gaps_ms = [one.gap_ms for one in rounds]
    rows = [("median", statistics.median(gaps_ms)), ("worst", max(gaps_ms))]
    targets_ms = TARGETS_MS[options.how](election_ms)
    print("\n| longest gap between acknowledged writes | ms | election timeouts | target ms |\n|---|---|---|---|")
    for (name, gap_ms), limit_ms in zip(rows, targets_ms, strict=True):
        print(f"| {name} of {len(rounds)} | {gap_ms:.0f} | {gap_ms / election_ms:.2f} | {limit_ms:.0f} |")
    counts = {
        "connections lost": sum([one.connections_lost for one in rounds]),
        "missing replies": sum([one.unknown for one in rounds]),
        "wrong replies": sum([len(one.wrong) for one in rounds]),
        "sessions of the leader's clients lost": sum([one.sessions_lost for one in rounds]),
    }
    writes, refused = sum([one.writes for one in rounds]), sum([one.refused for one in rounds])
    print(f"\nwrites: {writes:,}, refused: {refused:,}")
    print("; ".join(f"{name}: {count}" for name, count in counts.items()))
    meets_targets = all(gap_ms <= limit_ms for (_, gap_ms), limit_ms in zip(rows, targets_ms, strict=True))
    return meets_targets and not any(counts.values())


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m integration.bench.lost_leader")
    parser.add_argument("--rounds", type=int, default=50, help="the number of leader failures")
    parser.add_argument(
        "--how", choices=tuple(TARGETS_MS), default="kill", help="SIGKILL, SIGTERM, or a reset of the peer connections"
    )
    parser.add_argument("--clients", type=int, default=10, help="the number of writing clients, all on the followers")
    parser.add_argument("--burst", type=int, default=8, help="writes that a client sends at once")
    parser.add_argument(
        "--visitors", type=int, default=20, help="idle clients of the leader, which reconnect when it exits"
    )
    parser.add_argument("--election-timeout", type=int, default=1000, help="the members' election timeout, in ms")
    options = parser.parse_args(arguments)
    print(f"zkbridge: {build_name()}; members: 3; failure: {options.how}\n", flush=True)
    with tempfile.TemporaryDirectory(prefix="zkbridge-bench-") as name:
        quorum = Quorum(OurMember, Path(name))
        for member in quorum.members:
            member.child.command += ["--election-timeout", str(options.election_timeout)]
        with quorum:
            rounds = uvloop.run(measure(quorum, options))
    return 0 if report(rounds, options) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
