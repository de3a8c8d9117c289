"""Tests a disk that loses its unsynced data while the machine keeps running."""

from __future__ import annotations

import os
from pathlib import Path

from etcdcore.mvcc.engine import KEY, META
from etcdcore.storage.lmdb_engine import LmdbEngine
from etcdcore.storage.synced_state import DATA_FILE_NAME
from etcdcore.storage.write_back import find_write_range
from integration.faults.disk import Disk
from integration.peers.requirements import refuse, require_program

FIRST_PAGES_BYTES = 1 << 13
WAIT_FOR_WRITES = 7


def test_a_store_whose_disk_lost_unsynced_pages_reverts_to_its_last_sync(tmp_path: Path) -> None:
    """The kernel may write the database's first pages before a sync. Those pages then refer to pages that were lost."""
    require_program("mkfs.ext4", "e2fsprogs")
    if os.geteuid() != 0:
        refuse("only root may mount a disk")
    disk = Disk(tmp_path / "disk", "alone")
    try:
        path = disk.path / "db"
        engine = LmdbEngine(str(path))
        engine.put(META, b"a", b"synced")
        engine.commit()
        engine.sync()
        for number in range(4000):
            engine.append(KEY, b"%08d" % number, bytes(500))
        engine.put(META, b"a", b"later")
        engine.commit()
        write_range = find_write_range()
        assert write_range is not None
        with (path / DATA_FILE_NAME).open("rb") as file:
            assert write_range(file.fileno(), 0, FIRST_PAGES_BYTES, WAIT_FOR_WRITES) == 0
        disk.lose_power(engine.close)
        again = LmdbEngine(str(path))
        assert again.restored
        assert (again.get(META, b"a"), again.scan(KEY, b"", b"")) == (b"synced", [])
        again.close()
    finally:
        disk.close()
