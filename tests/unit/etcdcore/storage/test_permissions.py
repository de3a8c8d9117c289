"""Tests that new files are private to their owner, and that an existing directory keeps the access it needs."""

import os
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest

from etcdcore.bootstrap.previous_id import write_previous_member
from etcdcore.config.initial_cluster import KnownMember
from etcdcore.config.settings import TlsConfig
from etcdcore.mvcc.engine import META
from etcdcore.storage.datadir import DataDir
from etcdcore.storage.lmdb_engine import LmdbEngine
from etcdcore.tls.certificates import self_signed


@pytest.fixture(autouse=True)
def _open_umask() -> Iterator[None]:
    former = os.umask(0)
    yield
    os.umask(former)


def _mode(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def _shared(top: Path) -> list[Path]:
    return [path for path in (top, *top.rglob("*")) if _mode(path) & 0o077]


@pytest.mark.parametrize(
    "create",
    [
        lambda data: DataDir.open(data).close(),
        lambda data: DataDir.open(data / "nested").close(),
        lambda data: self_signed(data / "fixtures" / "client", ["localhost"], TlsConfig()),
        lambda data: write_previous_member(data, KnownMember(1, "a", ("http://a:2380",), (), False)),
    ],
    ids=["member", "subdirectory", "certificate", "previous member"],
)
def test_a_data_directory_is_private_whichever_part_creates_it(tmp_path: Path, create) -> None:
    create(tmp_path / "data")
    assert _shared(tmp_path / "data") == []


def test_all_files_of_an_engine_are_private(tmp_path: Path) -> None:
    engine = LmdbEngine(str(tmp_path / "data" / "db"))
    engine.rewrite()
    incoming = engine.open_incoming()
    incoming.append(META, [(b"a", b"1")])
    incoming.finish()
    engine.open_successor().close()
    assert _shared(tmp_path / "data") == []
    engine.close()


def _existing(data: Path, directory_mode: int, file_mode: int) -> None:
    DataDir.open(data).close()
    LmdbEngine(str(data / "member" / "db")).close()
    (data / "myid").write_text("1")
    for path in (data, *data.rglob("*")):
        path.chmod(directory_mode if path.is_dir() else file_mode)


def test_an_existing_directory_keeps_its_mode_and_the_data_in_it_becomes_private(tmp_path: Path) -> None:
    _existing(tmp_path, 0o755, 0o644)
    DataDir.open(tmp_path).close()
    assert (_mode(tmp_path), _mode(tmp_path / "myid")) == (0o755, 0o644)
    assert _shared(tmp_path / "member") == []


def test_the_group_of_a_kubernetes_volume_keeps_its_access(tmp_path: Path) -> None:
    _existing(tmp_path, 0o2775, 0o664)
    DataDir.open(tmp_path).close()
    store = tmp_path / "member" / "db"
    assert (_mode(tmp_path), _mode(store), _mode(store / "data.mdb")) == (0o2775, 0o2770, 0o660)
