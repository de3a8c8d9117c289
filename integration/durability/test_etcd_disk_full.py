"""Tests etcdcore's `/health` on a disk that fills up. There is no comparison with etcd, which exits on a full disk."""

from __future__ import annotations

import json
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Final

from integration.durability.small_disk import fill, mounted
from integration.peers.etcd import Etcdctl, OurEtcd
from tests.waiting import wait_until

DISK_MIB: Final = 256
VALUE: Final = "v" * 100_000
WAIT_S_MAX: Final = 120.0


def health(server: OurEtcd, query: str = "") -> tuple[int, str]:
    """Returns the HTTP status of `/health` and the reason in its body."""
    with closing(HTTPConnection(server.address, timeout=WAIT_S_MAX)) as connection:
        connection.request("GET", f"/health{query}")
        page = connection.getresponse()
        return page.status, json.load(page)["reason"]


def test_a_member_is_unhealthy_while_it_refuses_writes_for_lack_of_space(tmp_path: Path) -> None:
    with mounted(tmp_path / "disk", DISK_MIB) as disk, OurEtcd(tmp_path, data_dir=disk / "data") as server:
        etcdctl = Etcdctl.of(server)
        fill(disk / "ballast")
        wait_until(lambda: "space exceeded" in etcdctl.run("put", "k", VALUE).errors, WAIT_S_MAX, "a put is refused")
        assert health(server) == (503, "ALARM NOSPACE")
        assert health(server, "?exclude=NOSPACE&serializable=true") == (200, ""), "a restart would not help"
        (disk / "ballast").unlink()
        wait_until(lambda: health(server) == (200, ""), WAIT_S_MAX, "it is healthy again")
        assert etcdctl("put", "k", VALUE).strip() == "OK"
