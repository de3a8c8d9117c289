"""Tests `zkbridge copy` between directories: its errors, and that it never changes files of other programs."""

import asyncio
import os

import pytest
from click.testing import CliRunner

from etcdcore import Member, MemberConfig, ServerConfig, start_etcd
from etcdcore.client import Client, EtcdError
from etcdcore.config.initial_cluster import parse_initial_cluster
from etcdcore.errors import NoSpace
from zkbridge.commands.copy import COMMAND
from zkbridge.keyspace.keys import FORMAT_VERSION
from zkbridge.keyspace.records import encode_format, encode_znode

TREE = {"/zk/format": encode_format(FORMAT_VERSION), "/zk/n/a": encode_znode(1, 1, 0, b"data")}
UNFINISHED = {**TREE, "/zk/format": b""}
REAL_ETCD = ["member/snap/db", "member/wal/0000000000000000-0000000000000000.wal"]


def copy(source, target):
    result = CliRunner().invoke(COMMAND, ["--from", str(source), "--to", str(target)], catch_exceptions=False)
    return result.exit_code, result.output


def store_with(path, pairs):
    async def fill():
        async with start_etcd(ServerConfig(data_dir=str(path), listen_client_urls=())) as etcd:
            for key, value in pairs.items():
                await etcd.client.put(key, value)

    asyncio.run(fill())
    return path


def directory_with(path, names):
    path.mkdir()
    for name in names:
        (path / name).parent.mkdir(parents=True, exist_ok=True)
        (path / name).write_bytes(b"theirs")
    return path


def listing(path):
    return {entry: entry.stat().st_mtime_ns for entry in (path, *path.rglob("*"))}


@pytest.mark.parametrize(
    ("names", "found"),
    [
        ([], "it is empty"),
        (["myid", "version-2/snapshot.0", "version-2/log.1"], "ZooKeeper's own"),
        (["snapshot.0", "log.1"], "ZooKeeper's own"),
        (REAL_ETCD, "a real etcd"),
        (["notes.txt", "lock"], "it holds lock, notes.txt"),
        (["member"], "Not a directory"),
        (["member/format"], "found b'theirs'"),
    ],
)
def test_a_source_that_is_not_ours_is_described_and_nothing_is_written(tmp_path, names, found):
    source = directory_with(tmp_path / "source", names)
    before = listing(tmp_path)
    code, output = copy(source, tmp_path / "target")
    assert code == 1 and found in output
    assert listing(tmp_path) == before


@pytest.mark.parametrize(("name", "found"), [("missing", "does not exist"), ("file", "is a file")])
def test_a_source_that_is_no_directory_is_refused(tmp_path, name, found):
    (tmp_path / "file").touch()
    before = listing(tmp_path)
    code, output = copy(tmp_path / name, tmp_path / "target")
    assert code == 1 and found in output
    assert listing(tmp_path) == before


def test_a_read_only_source_is_refused(tmp_path, monkeypatch):
    source = store_with(tmp_path / "source", TREE)
    source.chmod(0o500)
    if os.geteuid() == 0:
        monkeypatch.setattr(os, "access", lambda path, mode: False)  # Permission bits do not bind root.
    before = listing(tmp_path)
    code, output = copy(source, tmp_path / "target")
    assert code == 1 and "read-only" in output
    assert listing(tmp_path) == before


def test_the_directory_of_an_ensembles_member_is_refused_at_once(tmp_path):
    async def found():
        members = parse_initial_cluster("a=http://127.0.0.1:1,b=http://127.0.0.1:2")
        await Member.open(MemberConfig(tmp_path / "source", name="a", founders=members)).stop()

    asyncio.run(found())
    code, output = copy(tmp_path / "source", tmp_path / "target")
    assert code == 1 and "member of an ensemble" in output


@pytest.mark.parametrize(("names", "found"), [(REAL_ETCD, "a real etcd"), (["version-2/log.1"], "a ZooKeeper server")])
def test_a_target_that_another_server_wrote_is_left_as_it_is(tmp_path, names, found):
    target = directory_with(tmp_path / "target", names)
    before = listing(target)
    code, output = copy(store_with(tmp_path / "source", TREE), target)
    assert code == 1 and found in output
    assert listing(target) == before


@pytest.mark.parametrize(
    ("pairs", "found"),
    [({}, "has no tree"), (UNFINISHED, "unfinished copy"), ({"/zk/format": encode_format(99)}, "schema version")],
)
def test_a_source_without_a_complete_tree_is_refused_before_the_target_is_created(tmp_path, pairs, found):
    code, output = copy(store_with(tmp_path / "source", pairs), tmp_path / "target")
    assert code == 1 and found in output
    assert not (tmp_path / "target").exists()


@pytest.mark.parametrize(
    ("pairs", "found"),
    [(TREE, "a complete tree"), ({"/zk/theirs": b""}, "other data"), (UNFINISHED, "unfinished copy")],
)
def test_a_target_in_use_is_described_without_advice_to_delete(tmp_path, pairs, found):
    code, output = copy(store_with(tmp_path / "source", TREE), store_with(tmp_path / "target", pairs))
    assert code == 1 and found in output and "delete" not in output


def test_a_directory_is_not_copied_onto_itself(tmp_path):
    source = store_with(tmp_path / "source", TREE)
    code, output = copy(source, source)
    assert code == 1 and "nothing was copied" in output


def test_a_copy_whose_last_write_was_applied_despite_an_error_is_complete(tmp_path, monkeypatch):
    source = store_with(tmp_path / "source", TREE)
    put = Client.put

    async def put_past_the_quota(self, key, value):
        await put(self, key, value)
        raise EtcdError(NoSpace.grpc_code, NoSpace.text)

    monkeypatch.setattr(Client, "put", put_past_the_quota)
    code, output = copy(source, tmp_path / "target")
    assert code == 0 and "1 keys copied and compared" in output


@pytest.mark.parametrize("key", ["/zk/backup/1", "/zk/b1/format", "/zk/notes", "/zk/config", "/zk/settings"])
def test_a_foreign_key_below_the_prefix_is_left_behind(tmp_path, key):
    source = store_with(tmp_path / "source", {**TREE, key: b"\xff theirs"})
    code, output = copy(source, tmp_path / "target")
    assert code == 0 and "1 keys copied and compared" in output


def test_a_tree_that_a_bridge_serves_is_refused(tmp_path):
    source = store_with(tmp_path / "source", {**TREE, "/zk/b17": b"", "/zk/backup": b""})
    code, output = copy(source, tmp_path / "target")
    assert code == 1 and "1 servers still serve" in output
