"""Injects a few faults into each kind of deployment. No violation may be found in our servers or in the real ones.

Each run is a separate process, because it enters a network namespace that other tests must not share.
"""

from __future__ import annotations

import json
import signal
import subprocess
import sys
from typing import Any

import psutil
import pytest

from integration.faults.run import CANNOT_RUN
from integration.peers.process import has_ended
from integration.peers.requirements import refuse
from tests.scale import scaled
from tests.waiting import wait_until

SEED = 7
COMMAND = (sys.executable, "-m", "integration.faults.run", "--seed", str(SEED))
END_S_MAX = 300


def run(system: str, injections: int, *flags: str) -> dict[str, Any]:
    """Runs the harness and returns its report. Fails with the harness's output if it found a violation."""
    command = [*COMMAND, "--system", system, "--injections", str(injections), *flags]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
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
def test_a_cluster_stays_consistent_whichever_server_fails(system: str, injections: int) -> None:
    assert run(system, scaled(injections, minimum=4))["judged"] > 0


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("system", ["zookeeper", "etcd"])
def test_the_harness_finds_no_violation_in_real_zookeeper_and_etcd(system: str) -> None:
    assert run(system, 4)["judged"] > 0


@pytest.mark.timeout(1800)
def test_a_run_over_several_systems_adds_up_their_injections() -> None:
    """`make torture` also tests several deployments in one run. The etcd clients must reach each deployment."""
    assert run("core", 1, "--system", "core", "--only", "pause")["injections"] == 2


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL], ids=lambda number: number.name)
def test_a_run_that_is_stopped_leaves_no_server_behind(number: signal.Signals) -> None:
    command = [*COMMAND, "--system", "bridge", "--only", "pause", "--injections", "100000"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as torture:
        assert torture.stdout is not None
        if not any("pause of" in line for line in torture.stdout):
            _, errors = torture.communicate()
            assert torture.returncode == CANNOT_RUN, errors
            refuse(errors.strip())
        started = psutil.Process(torture.pid).children(recursive=True)
        assert any("serve" in process.cmdline() for process in started)
        torture.send_signal(number)
        output, _ = torture.communicate(timeout=END_S_MAX)
    wait_until(lambda: all(has_ended(process.pid) for process in started), END_S_MAX, "its processes have ended")
    if number == signal.SIGINT:
        assert torture.returncode == 0 and "injections" in json.loads(output.splitlines()[-1])
