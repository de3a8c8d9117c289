"""Tests that a server starts under a limit on its address space, and keeps its files private under any umask."""

from __future__ import annotations

from pathlib import Path

import pytest

from integration.abuse.connection import RawConnection, create
from integration.peers.servers import Bridge


def _bridge(folder: Path, shell_command: str) -> Bridge:
    bridge = Bridge(folder)
    bridge.child.command[:0] = ["sh", "-c", f'{shell_command} && exec "$@"', "sh"]
    return bridge


@pytest.mark.parametrize("limit_gib", [2, 16])
def test_a_server_serves_under_ulimit_v(tmp_path: Path, limit_gib: int) -> None:
    with _bridge(tmp_path, f"ulimit -v {limit_gib << 20}") as bridge, RawConnection(bridge.port) as connection:
        connection.open_session()
        assert connection.call(create(1, b"/a", bytes(500_000)))[0] == 0


def test_a_new_data_directory_and_all_in_it_are_for_the_owner_only(tmp_path: Path) -> None:
    with _bridge(tmp_path, "umask 0") as bridge:
        assert bridge.stop() == 0
    data = tmp_path / "data"
    assert (data / "member" / "db" / "data.mdb").exists()
    assert [path for path in (data, *data.rglob("*")) if path.stat().st_mode & 0o077] == []
