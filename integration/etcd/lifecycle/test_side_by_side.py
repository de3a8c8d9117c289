"""Tests that a process can import another etcd client too, because our protobuf classes use a separate pool."""

import subprocess
from pathlib import Path

import pytest

from integration.peers.build import our_python

SCRIPT = Path(__file__).parent / "side_by_side.py"


@pytest.mark.parametrize(
    "order", ["aetcd.rpc,etcdcore.embed,etcdcore.client", "etcdcore.embed,etcdcore.client,aetcd.rpc"]
)
def test_another_client_librarys_stubs_live_in_the_same_process(order: str) -> None:
    command = [*our_python(), "-c", f"import {order}, runpy; runpy.run_path({str(SCRIPT)!r})"]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert ended.returncode == 0, ended.stderr
    assert "side by side" in ended.stdout
