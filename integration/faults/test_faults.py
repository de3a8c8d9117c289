"""The short form of the harness: what it finds in minutes must be nothing, on the real servers as on ours.

Each run is a process of its own, since it goes into a network namespace and no other test may come along.
"""

from __future__ import annotations

import json
import subprocess
import sys
from typing import Any

import pytest

from integration.faults.run import CANNOT_RUN
from integration.peers.requirements import refuse

SEED = 7


def run(system: str, injections: int) -> dict[str, Any]:
    """What the run came to; fails with all that it said if it found anything."""
    command = [sys.executable, "-m", "integration.faults.run", "--system", system, "--seed", str(SEED)]
    done = subprocess.run([*command, "--injections", str(injections)], capture_output=True, text=True, check=False)
    if done.returncode == CANNOT_RUN:
        refuse(done.stderr.strip())
    assert done.returncode == 0, f"{done.stdout}\n{done.stderr}"
    print(done.stdout)
    report: dict[str, Any] = json.loads(done.stdout.splitlines()[-1])
    assert report["injections"] >= injections and report["operations"] > injections
    return report


@pytest.mark.timeout(1800)
def test_a_bridge_loses_nothing_whatever_happens_to_process_disk_and_network() -> None:
    report = run("bridge", 12)
    assert len(report["kinds"]) >= 10, "nearly every kind of fault took effect"
    assert report["judged"] > 0


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(("system", "injections"), [("ensemble", 52), ("five", 12), ("core", 16), ("bridges", 14)])
def test_several_servers_are_one_system_whichever_of_them_fails(system: str, injections: int) -> None:
    assert run(system, injections)["judged"] > 0


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("system", ["zookeeper", "etcd"])
def test_the_harness_and_its_judges_find_nothing_in_three_real_servers(system: str) -> None:
    assert run(system, 4)["judged"] > 0
