"""Members that were away for longer than the others' logs reach: killed again, cut off, without room, replaced."""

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
"""All that waits at the same time is one entry of the log: it must not reach back over the writes below."""
RECEIVING = "receiving database snapshot"
APPLIED = "applied snapshot"
CUT_BYTES = 4 << 20
"""The snapshot has ten or so."""
DISK_MIB = 320
"""Three segments of the log, the store twice, and what a receiver leaves to the log."""


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[EtcdCluster]:
    with EtcdCluster(OurEtcd, tmp_path, flags=FLAGS) as three:
        yield three


def write(server: EtcdServer, count: int = WRITES) -> None:
    """So many puts to a fifth as many keys."""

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
    """Revision and hash of every member."""
    answer = json.loads(cluster.etcdctl()("endpoint", "hashkv", "-w", "json"))
    return {(one["HashKV"]["header"]["revision"], one["HashKV"]["hash"]) for one in answer}


def wait_equal(cluster: EtcdCluster) -> None:
    """All members are at one revision and have the same history."""
    wait_until(lambda: len(hashes(cluster)) == 1, CATCH_UP_S, "all members are equal")


def wait_said(member: EtcdServer, words: str, times: int = 1) -> None:
    wait_until(lambda: member.child.log_text().count(words) >= times, CATCH_UP_S, f"{member.name} says {words!r}")


def test_a_member_that_was_away_for_100_000_writes_catches_up_while_the_others_serve(cluster: EtcdCluster) -> None:
    away = cluster.followers()[0]
    away.kill()
    leader = cluster.leader()
    write(leader)
    away.child.spawn()
    etcdctl = cluster.etcdctl(leader)
    written = 0

    def is_applied() -> bool:
        nonlocal written
        etcdctl("put", "meanwhile", str(written))
        written += 1
        return APPLIED in away.child.log_text()

    wait_until(is_applied, CATCH_UP_S, f"{away.name} has applied a snapshot")
    away.wait_serving()
    wait_equal(cluster)
    assert cluster.etcdctl(away)("get", "meanwhile", "--print-value-only").strip() == str(written - 1)
    ids = cluster.ids()
    sends = f'etcd_network_snapshot_send_success{{To="{ids[away.name]:x}"}}'
    wait_until(lambda: any(metric(member, sends) for member in cluster.members), CATCH_UP_S, "the send is counted")
    assert any(metric(away, f'etcd_network_snapshot_receive_success{{From="{one:x}"}}') for one in ids.values())


def test_a_member_killed_while_it_receives_begins_anew(cluster: EtcdCluster) -> None:
    away = cluster.followers()[0]
    away.kill()
    write(cluster.leader())
    away.child.spawn()
    wait_said(away, RECEIVING)
    away.kill()
    assert APPLIED not in away.child.log_text()
    away.start()
    wait_equal(cluster)
    left = {path.name for path in (away.data_dir / "member" / "db").rglob("*.mdb")}
    assert left == {"data.mdb", "lock.mdb"}


def test_a_broken_transfer_goes_on_where_it_was(cluster: EtcdCluster) -> None:
    away = cluster.followers()[0]
    leader = cluster.leader()
    with relayed(away.peer_url) as relay:
        cluster.etcdctl(leader)("member", "update", f"{cluster.ids()[away.name]:x}", f"--peer-urls={relay.url}")
        away.kill()
        write(leader)
        relay.cuts_after = CUT_BYTES
        away.child.spawn()
        wait_said(away, APPLIED)
        assert relay.cuts_after < 0
        (copy,) = (leader.data_dir / "member" / "snap").glob("outgoing-*")
        sent = [json.loads(line) for line in leader.child.log_text().splitlines() if '"sent database snapshot"' in line]
        assert 0 < sent[-1]["bytes"] < copy.stat().st_size - CUT_BYTES // 2
        away.wait_serving()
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


def test_a_member_whose_disk_is_full_catches_up_when_it_has_room(tmp_path: Path) -> None:
    # The log, which the test reads, lies beside it.
    with mounted(tmp_path / "m1" / "data", DISK_MIB) as disk, EtcdCluster(OurEtcd, tmp_path, flags=FLAGS) as cluster:
        away = cluster.members[0]
        away.kill()
        leader = cluster.leader()
        write(leader, 20_000)
        ballast = disk / "ballast"
        fill(ballast)
        # The start makes room by reducing the log's segments. The others pause until that room is taken too.
        with paused(cluster.members[1:]):
            started_count = away.child.log_text().count("added remote peer")
            away.child.spawn()
            wait_said(away, "added remote peer", started_count + 1)
            fill(disk / "second-ballast")
        wait_said(away, "there is no room for it now")
        write(leader, 1_000)
        assert APPLIED not in away.child.log_text()
        ballast.unlink()
        wait_said(away, APPLIED)
        away.wait_serving()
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
        "the others let it go",
    )
    left = [part for part in cluster.initial_cluster.split(",") if not part.startswith(f"{lost.name}=")]
    cluster.initial_cluster = ",".join(left)
    joined = cluster.join("again")
    joined.wait_serving()
    wait_equal(cluster)
    assert APPLIED in joined.child.log_text()
