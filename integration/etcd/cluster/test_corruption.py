"""Tests that the corruption checks detect a member whose store differs from those of its peers."""

from __future__ import annotations

import signal
from pathlib import Path

import pytest

from etcdcore.mvcc.engine import KEY
from etcdcore.storage.lmdb_engine import LmdbEngine
from integration.etcd.cluster.observer import errors_of
from integration.peers.etcd import EtcdServer, OurEtcd
from integration.peers.etcd_cluster import EtcdCluster
from tests.waiting import wait_until

BY_TIME = ["--corrupt-check-time=1s"]
BY_COMPACTION = ["--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=1s"]


def _damage(member: EtcdServer) -> None:
    """Changes one value in a stopped member's store, as a bit flip in memory would."""
    engine = LmdbEngine(str(member.data_dir / "member" / "db"))
    key, record = next((key, record) for key, record in engine.scan(KEY, b"", b"") if b"right" in record)
    engine.put(KEY, key, record.replace(b"right", b"wrong"))
    engine.commit()
    engine.sync()
    engine.close()


@pytest.mark.parametrize("flags", [BY_TIME, BY_COMPACTION], ids=["by time", "by compaction"])
def test_a_corrupt_member_is_named_in_an_alarm_and_writes_are_refused(flags: list[str], tmp_path: Path) -> None:
    with EtcdCluster(OurEtcd, tmp_path, flags=flags) as cluster:
        etcdctl = cluster.etcdctl()
        etcdctl("put", "key", "right")
        damaged = cluster.followers()[0]
        damaged_id = f"{cluster.ids()[damaged.name]}"
        damaged.stop()
        _damage(damaged)
        command = list(damaged.child.command)
        damaged.child.command.append("--feature-gates=InitialCorruptCheck=true")
        damaged.child.spawn()
        wait_until(lambda: not damaged.child.is_running(), 60, "the initial check stops the member")
        assert "found data inconsistency with peers" in damaged.child.log_text()
        damaged.child.command[:] = command
        damaged.child.spawn()
        if flags == BY_COMPACTION:
            etcdctl("compact", "2")
        wait_until(lambda: "CORRUPT" in etcdctl("alarm", "list"), 60, "the leader raises an alarm")
        assert etcdctl("alarm", "list").split() == [f"memberID:{damaged_id}", "alarm:CORRUPT"]
        assert "corrupt cluster" in etcdctl.run("put", "a", "b").errors
        # The member that was the leader during the check has logged the mismatch.
        assert any("found hash mismatch" in errors_of(member) for member in cluster.members)


def test_a_frozen_peer_does_not_hold_up_the_initial_check_or_a_stop(tmp_path: Path) -> None:
    with EtcdCluster(OurEtcd, tmp_path) as cluster:
        frozen, checking = cluster.followers()
        checking.stop()
        frozen.child.process.send_signal(signal.SIGSTOP)
        checking.child.command.append("--feature-gates=InitialCorruptCheck=true")
        checking.child.spawn()
        wait_until(lambda: "starting initial corruption check" in checking.child.log_text(), 60, "the check begins")
        assert checking.stop() == -signal.SIGTERM
        assert "failed hash kv request" not in checking.child.log_text()
        checking.start()
        assert any(
            "failed hash kv request" in line and frozen.peer_url in line
            for line in checking.child.log_text().splitlines()
        )
