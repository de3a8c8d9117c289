"""Tests catching up by snapshot, also with a kill, a broken connection, a full disk and an erased disk."""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from etcdcore.client import connect
from etcdcore.client.requests import put
from integration.durability.small_disk import fill, mounted
from integration.etcd.cluster.observer import metric
from integration.etcd.cluster.relay import relayed
from integration.peers.etcd import EtcdServer, OurEtcd
from integration.peers.etcd_cluster import EtcdCluster
from tests.waiting import wait_until

WRITES = 100_000
PUTS_IN_ONE = 50
CALLERS = 16
CATCH_UP_S = 120.0
FLAGS = ["--snapshot-count=50", "--snapshot-catchup-entries=10"]
"""Flags that keep the Raft log very short, so that a member that missed writes needs a snapshot.

Concurrent writes share one log entry, so a longer log could hold all writes of a test.
"""
RECEIVING = "receiving database snapshot"
APPLIED = "applied snapshot"
DISCONNECT_BYTES = 4 << 20
"""The number of bytes after which a test breaks the transfer of a snapshot. The snapshot has about 10 MiB."""
DISK_MIB = 320
"""The size of a member's disk: three WAL segments, two copies of the store, and the space reserved for the WAL."""


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[EtcdCluster]:
    with EtcdCluster(OurEtcd, tmp_path, flags=FLAGS) as three:
        yield three


def write(server: EtcdServer, count: int = WRITES) -> None:
    """Makes `count` puts to `count // 5` keys."""

    async def run() -> None:
        async with connect(server.client_url) as client:
            batches = iter(range(0, count, PUTS_IN_ONE))

            async def call() -> None:
                for first in batches:
                    keys = range(first, first + PUTS_IN_ONE)
                    await client.txn([], [put(f"k{key % (count // 5)}", f"{key} " * 10) for key in keys])

            async with asyncio.TaskGroup() as group:
                for _ in range(CALLERS):
                    group.create_task(call())

    asyncio.run(run())


def hashes(cluster: EtcdCluster) -> set[tuple[int, int]]:
    """Returns the distinct (revision, hash) pairs of the members."""
    answer = json.loads(cluster.etcdctl()("endpoint", "hashkv", "-w", "json"))
    return {(one["HashKV"]["header"]["revision"], one["HashKV"]["hash"]) for one in answer}


def wait_equal(cluster: EtcdCluster) -> None:
    """Waits until all members have the same revision and hash."""
    wait_until(lambda: len(hashes(cluster)) == 1, CATCH_UP_S, "all members are equal")


def wait_logged(member: EtcdServer, words: str, times: int = 1) -> None:
    wait_until(lambda: member.child.log_text().count(words) >= times, CATCH_UP_S, f"{member.name} logs {words!r}")


def test_a_member_that_missed_100_000_writes_catches_up_while_the_others_serve(cluster: EtcdCluster) -> None:
    lagging = cluster.followers()[0]
    lagging.kill()
    leader = cluster.leader()
    write(leader)
    lagging.child.spawn()
    etcdctl = cluster.etcdctl(leader)
    written = 0

    def is_applied() -> bool:
        nonlocal written
        etcdctl("put", "meanwhile", str(written))
        written += 1
        return APPLIED in lagging.child.log_text()

    wait_until(is_applied, CATCH_UP_S, f"{lagging.name} has applied a snapshot")
    lagging.wait_serving()
    wait_equal(cluster)
    assert cluster.etcdctl(lagging)("get", "meanwhile", "--print-value-only").strip() == str(written - 1)
    ids = cluster.ids()
    sends = f'etcd_network_snapshot_send_success{{To="{ids[lagging.name]:x}"}}'
    wait_until(lambda: any(metric(member, sends) for member in cluster.members), CATCH_UP_S, "the send is counted")
    assert any(metric(lagging, f'etcd_network_snapshot_receive_success{{From="{one:x}"}}') for one in ids.values())


def test_a_member_killed_while_it_receives_a_snapshot_starts_over(cluster: EtcdCluster) -> None:
    lagging = cluster.followers()[0]
    lagging.kill()
    write(cluster.leader())
    lagging.child.spawn()
    wait_logged(lagging, RECEIVING)
    lagging.kill()
    assert APPLIED not in lagging.child.log_text()
    lagging.start()
    wait_equal(cluster)
    left = {path.name for path in (lagging.data_dir / "member" / "db").rglob("*.mdb")}
    assert left == {"data.mdb", "lock.mdb"}


def test_a_broken_transfer_resumes_at_its_offset(cluster: EtcdCluster) -> None:
    lagging = cluster.followers()[0]
    leader = cluster.leader()
    with relayed(lagging.peer_url) as relay:
        cluster.etcdctl(leader)("member", "update", f"{cluster.ids()[lagging.name]:x}", f"--peer-urls={relay.url}")
        lagging.kill()
        write(leader)
        relay.disconnects_after_bytes = DISCONNECT_BYTES
        lagging.child.spawn()
        wait_logged(lagging, APPLIED)
        assert relay.disconnects_after_bytes < 0
        (copy,) = (leader.data_dir / "member" / "snap").glob("outgoing-*")
        sent = [json.loads(line) for line in leader.child.log_text().splitlines() if '"sent database snapshot"' in line]
        assert 0 < sent[-1]["bytes"] < copy.stat().st_size - DISCONNECT_BYTES // 2
        lagging.wait_serving()
        wait_equal(cluster)


@contextmanager
def paused(members):
    for member in members:
        os.kill(member.child.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for member in members:
            os.kill(member.child.pid, signal.SIGCONT)


def test_a_member_whose_disk_is_full_catches_up_once_space_is_freed(tmp_path: Path) -> None:
    # The server's log file, which the test reads, is outside the small disk.
    with mounted(tmp_path / "m1" / "data", DISK_MIB) as disk, EtcdCluster(OurEtcd, tmp_path, flags=FLAGS) as cluster:
        lagging = cluster.members[0]
        lagging.kill()
        leader = cluster.leader()
        write(leader, 20_000)
        ballast = disk / "ballast"
        fill(ballast)
        # Starting frees space by shrinking the log segments. The others are paused until that space is filled too.
        with paused(cluster.members[1:]):
            started_count = lagging.child.log_text().count("added remote peer")
            lagging.child.spawn()
            wait_logged(lagging, "added remote peer", started_count + 1)
            fill(disk / "second-ballast")
        wait_logged(lagging, "the disk has no space for it now")
        write(leader, 1_000)
        assert APPLIED not in lagging.child.log_text()
        ballast.unlink()
        wait_logged(lagging, APPLIED)
        lagging.wait_serving()
        wait_equal(cluster)


def test_a_member_whose_disk_was_erased_joins_again(cluster: EtcdCluster) -> None:
    lost = cluster.followers()[0]
    write(cluster.leader(), 10_000)
    lost.kill()
    shutil.rmtree(lost.data_dir)
    cluster.members.remove(lost)
    wait_until(
        lambda: cluster.etcdctl().run("member", "remove", f"{cluster.ids()[lost.name]:x}").status == 0,
        CATCH_UP_S,
        "the member is removed",
    )
    left = [part for part in cluster.initial_cluster.split(",") if not part.startswith(f"{lost.name}=")]
    cluster.initial_cluster = ",".join(left)
    joined = cluster.join("again")
    joined.wait_serving()
    wait_equal(cluster)
    assert APPLIED in joined.child.log_text()
