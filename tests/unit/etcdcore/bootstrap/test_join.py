"""Tests that a member with an unusable data directory does not ask to join the cluster.

If it did, the other members would permanently remove its old member id.
"""

from contextlib import closing
from pathlib import Path

import pytest

from etcdcore import ServerConfig, find_place, roster_of
from etcdcore.storage.datadir import DataDir
from etcdcore.storage.errors import DataDirLocked, DataDirUnusable
from tests.unit.etcdcore.member.fakes import on_loop


async def _bootstrap(folder: Path) -> None:
    config = ServerConfig(
        name="a",
        data_dir=str(folder),
        listen_peer_urls=("http://127.0.0.1:0",),
        initial_advertise_peer_urls=("http://127.0.0.1:1",),
        initial_cluster="a=http://127.0.0.1:1,b=http://127.0.0.1:2",
    )
    await find_place(config, roster_of(config, frozenset()))


@pytest.mark.parametrize("left", ["db/data.mdb", "snap/1-1.snap", "format"])
@on_loop
async def test_a_damaged_directory_is_not_mistaken_for_an_erased_one(left: str, tmp_path: Path) -> None:
    DataDir.open(tmp_path).close()
    path = tmp_path / "member" / left
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(b"x")
    with pytest.raises(DataDirUnusable):
        await _bootstrap(tmp_path)


@on_loop
async def test_a_directory_in_use_is_refused(tmp_path: Path) -> None:
    with closing(DataDir.open(tmp_path)), pytest.raises(DataDirLocked):
        await _bootstrap(tmp_path)
