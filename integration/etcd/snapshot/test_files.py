"""Tests the snapshot file format: bbolt's and etcd's tools read our files, and our tools read theirs."""

from __future__ import annotations

from pathlib import Path

from etcdcore.bbolt.reader import Database, FileSource
from etcdcore.bbolt.writer import DatabaseWriter
from integration.etcd.snapshot.tools import (
    bbolt,
    etcdcore,
    etcdutl,
    make_history,
    save,
)
from integration.peers.etcd import EtcdServer, RealEtcd

BUCKETS = ["alarm", "auth", "authRoles", "authUsers", "cluster", "key", "lease", "members", "members_removed", "meta"]


def test_bbolt_finds_nothing_wrong_with_a_large_file_of_ours(tmp_path: Path) -> None:
    """The file has three levels of branch pages, values that span pages, and empty and inline buckets."""
    path = tmp_path / "large.db"
    with path.open("w+b") as file:
        writer = DatabaseWriter(file)
        writer.write_bucket(b"empty", [])
        writer.write_bucket(b"few", [(b"a", b"1"), (b"b", b"x" * 10_000)])
        writer.write_bucket(b"many", ((b"%010d" % number, b"v" * (number % 97)) for number in range(200_000)))
        writer.write_bucket(b"long keys", ((b"%05d" % number + b"k" * 3000, b"") for number in range(500)))
        writer.finish()
    assert bbolt("check", str(path)).checked().strip() == "OK"
    assert bbolt("buckets", str(path)).checked().split("\n")[:4] == ["empty", "few", "long keys", "many"]
    assert len(bbolt("keys", str(path), "many").checked().split()) == 200_000
    assert bbolt("get", str(path), "many", f"{199_999:010d}").checked().strip() == "v" * (199_999 % 97)
    assert bbolt("get", str(path), "few", "b").checked().strip() == "x" * 10_000
    assert "unreachable" not in bbolt("pages", str(path)).checked()


def test_bbolt_can_compact_a_file_of_ours(tmp_path: Path) -> None:
    path, copy = tmp_path / "ours.db", tmp_path / "copy.db"
    with path.open("w+b") as file:
        writer = DatabaseWriter(file)
        writer.write_bucket(b"key", ((b"%07d" % number, b"v" * 50) for number in range(20_000)))
        writer.finish()
    bbolt("compact", "-o", str(copy), str(path)).checked()
    assert read_keys(path) == read_keys(copy)


def read_keys(path: Path) -> list[tuple[bytes, bytes]]:
    with path.open("rb") as file:
        database = Database(FileSource(file))
        database.check()
        bucket = database.root.bucket(b"key")
        assert bucket is not None
        return list(bucket.pairs())


def test_bbolt_and_our_reader_find_the_same_keys_in_a_snapshot(etcd: EtcdServer, tmp_path: Path) -> None:
    make_history(etcd)
    path = save(etcd, tmp_path / "snapshot.db")
    assert path.stat().st_size % 512 == 32
    assert bbolt("check", str(path)).checked().strip() == "OK"
    assert bbolt("buckets", str(path)).checked().split() == BUCKETS
    with path.open("rb") as snapshot:
        database = Database(FileSource(snapshot))
        database.check()
        for name, bucket in database.root.buckets():
            keys = bbolt("keys", "--format", "hex", str(path), name.decode()).checked().split()
            assert [key.hex() for key, _ in bucket.pairs()] == keys


def test_both_tools_print_the_same_snapshot_status(etcd: EtcdServer, tmp_path: Path) -> None:
    make_history(etcd)
    path = save(etcd, tmp_path / "snapshot.db")
    for form in ("json", "simple", "table"):
        theirs = etcdutl("snapshot", "status", str(path), "-w", form).checked()
        assert etcdcore("snapshot", "status", str(path), "-w", form).checked() == theirs


def test_our_save_and_etcdctls_produce_the_same_status(etcd: EtcdServer, tmp_path: Path) -> None:
    make_history(etcd, count=20)
    path = tmp_path / "ours.db"
    saved = etcdcore("snapshot", "save", str(path), "--endpoints", etcd.address)
    assert saved.checked() == f"Snapshot saved at {path}\n"
    assert not list(tmp_path.glob("*.part"))
    theirs = save(etcd, tmp_path / "theirs.db")
    ours_status = etcdutl("snapshot", "status", str(path), "-w", "json").checked()
    assert ours_status == etcdutl("snapshot", "status", str(theirs), "-w", "json").checked()


def test_our_reader_refuses_the_file_of_a_running_etcd_and_reads_that_of_a_stopped_one(real_etcd: RealEtcd) -> None:
    """Unlike a snapshot, the db file in etcd's data directory has free pages, and unused space at its end."""
    make_history(real_etcd)
    path = real_etcd.data_dir / "member" / "snap" / "db"
    refused = etcdcore("snapshot", "status", str(path))
    assert (refused.status, "in use by a running etcd" in refused.errors) == (1, True)
    real_etcd.stop()
    theirs = etcdutl("snapshot", "status", str(path), "-w", "json").checked()
    assert etcdcore("snapshot", "status", str(path), "-w", "json").checked() == theirs
