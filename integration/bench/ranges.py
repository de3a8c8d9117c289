"""Measures the latency of a put while other clients read 5 MB ranges in a loop, on etcdcore and on etcd.

python -m integration.bench.ranges [--rounds N] [--seconds S] [--loops N] [--value-bytes N]

The range loops run in a separate process, each on its own connection. The table shows the medians of alternating
rounds.
"""

from __future__ import annotations

import argparse
import multiprocessing
import statistics
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from pathlib import Path

import grpc

from etcdcore.api.kv.service import PUT, RANGE, TXN
from etcdcore.pb import rpc_pb2 as pb
from integration.bench.rounds import parse_seconds
from integration.peers.build import build_name
from integration.peers.etcd import EtcdServer, OurEtcd, RealEtcd

RANGE_BYTES = 5_000_000
TIMEOUT_S = 60
PUT_PAUSE_S = 0.01
LEAD_S = 0.5
"""The range loops run for this long before the first put and after the last."""


def fill(server: EtcdServer, value_bytes: int) -> None:
    puts = [
        pb.RequestOp(request_put=pb.PutRequest(key=b"k%08d" % number, value=bytes(value_bytes)))
        for number in range(RANGE_BYTES // value_bytes)
    ]
    step = max(min(128, 1_000_000 // value_bytes), 1)
    with server.channel() as channel:
        for start in range(0, len(puts), step):
            request = pb.TxnRequest(success=puts[start : start + step])
            channel.unary_unary(TXN)(request.SerializeToString(), timeout=TIMEOUT_S)


def run_loops(address: str, loop_count: int, seconds: float) -> float:
    """Reads the range on `loop_count` connections for `seconds`, and returns the total ranges per second."""
    request = pb.RangeRequest(key=b"k", range_end=b"l").SerializeToString()
    options = [("grpc.use_local_subchannel_pool", 1), ("grpc.max_receive_message_length", -1)]
    started_s = time.monotonic()

    def loop(_: int) -> int:
        count = 0
        with grpc.insecure_channel(address, options) as channel:
            while time.monotonic() < started_s + seconds:
                channel.unary_unary(RANGE)(request, timeout=TIMEOUT_S)
                count += 1
        return count

    with ThreadPoolExecutor(loop_count) as threads:
        return sum(threads.map(loop, range(loop_count))) / (time.monotonic() - started_s)


def measure(server: EtcdServer, process: ProcessPoolExecutor, options: argparse.Namespace) -> list[float]:
    """Runs one round. Returns the median and the longest put latency in milliseconds, and the ranges per second."""
    request = pb.PutRequest(key=b"put", value=b"value").SerializeToString()
    waits_ms = []
    with server.channel() as channel:
        put = channel.unary_unary(PUT)
        put(request, timeout=TIMEOUT_S)
        loops = process.submit(run_loops, server.address, options.loops, options.seconds + 2 * LEAD_S)
        time.sleep(LEAD_S)
        end_s = time.monotonic() + options.seconds
        while (started_s := time.monotonic()) < end_s:
            put(request, timeout=TIMEOUT_S)
            waits_ms.append((time.monotonic() - started_s) * 1000)
            time.sleep(PUT_PAUSE_S)
    return [statistics.median(waits_ms), max(waits_ms), loops.result()]


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m integration.bench.ranges")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=parse_seconds, default=3.0, help="the length of a round")
    parser.add_argument("--loops", type=int, default=10, help="the number of clients that read ranges")
    parser.add_argument("--value-bytes", type=int, default=1000, help="the size of each value in the range")
    options = parser.parse_args(arguments)
    with (
        tempfile.TemporaryDirectory(prefix="etcdcore-bench-") as folder,
        ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process,
        OurEtcd(Path(folder) / "ours") as ours,
        RealEtcd(Path(folder) / "etcd") as real,
    ):
        servers = (ours, real)
        for server in servers:
            fill(server, options.value_bytes)
            process.submit(run_loops, server.address, options.loops, LEAD_S).result()
        rounds = [[measure(server, process, options) for server in servers] for _ in range(options.rounds)]
    print(f"etcdcore: {build_name()}\n\n| server | put, median ms | put, longest ms | ranges/s |\n|---|---|---|---|")
    for server, rows in zip(servers, zip(*rounds, strict=True), strict=True):
        cells = " | ".join(f"{statistics.median(column):.1f}" for column in zip(*rows, strict=True))
        print(f"| {server.kind} | {cells} |")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
