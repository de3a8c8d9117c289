"""Tests that the deployment files in docker/ refer only to settings and HTTP paths that exist."""

import re
from pathlib import Path

import pytest
import yaml

from etcdcore.member.shutdown import STOP_DRAIN_S
from zkbridge.admin.http_port import STOP_S
from zkbridge.admin.probes import LIVE, READY
from zkbridge.config.table.flags import FLAGS
from zkbridge.config.table.settings import ELECTION_TIMEOUT
from zkbridge.server.app import DRAIN_TIMEOUT_S

DOCKER = Path(__file__).parents[3] / "docker"
SERVERS = (
    *sorted((DOCKER / "kubernetes").glob("*.yaml")),
    *sorted((DOCKER / "compose").glob("*.yaml")),
    DOCKER / "systemd" / "zkbridge.service",
)
GRACE = re.compile(r"(?:terminationGracePeriodSeconds: |stop_grace_period: |TimeoutStopSec=)(\d+)")
VARIABLES = {flag.variable for flag in FLAGS}


@pytest.mark.parametrize("name", ["bridges.yaml", "ensemble.yaml"])
def test_the_manifests_probe_the_pages_for_probes_and_set_what_can_be_set(name: str) -> None:
    found = list(yaml.safe_load_all((DOCKER / "kubernetes" / name).read_text()))
    (pod,) = (one["spec"]["template"] for one in found if "template" in one["spec"])
    (container,) = pod["spec"]["containers"]
    assert container["livenessProbe"]["httpGet"]["path"] == LIVE
    assert container["readinessProbe"]["httpGet"]["path"] == READY
    assert {one["name"] for one in container["env"] if one["name"].startswith("ZKBRIDGE_")} <= VARIABLES
    labels = pod["metadata"]["labels"]
    selectors = [one["spec"].get("selector") or one["spec"]["podSelector"] for one in found]
    assert all(selector.get("matchLabels", selector) == labels for selector in selectors)


def test_each_deployment_file_gives_a_server_enough_time_to_stop() -> None:
    """The grace period in each deployment file must cover the longest shutdown.

    A stopping server answers the requests in flight, transfers the leadership, finishes its accepted writes, and closes
    two ports.
    """
    election_s = ELECTION_TIMEOUT.default / 1000
    longest_s = DRAIN_TIMEOUT_S + election_s + STOP_DRAIN_S + 2 * STOP_S
    for path in SERVERS:
        waits = [int(wait) for wait in GRACE.findall(path.read_text())]
        assert waits and min(waits) > longest_s, path


def test_every_variable_in_the_files_is_a_setting() -> None:
    for path in (DOCKER / "compose" / "etcd-cluster.yaml", DOCKER / "systemd" / "zkbridge.service"):
        named = set(re.findall(r"(?<!\{)\b(ZKBRIDGE_[A-Z_]+)[=:]", path.read_text()))
        assert named and named <= VARIABLES, path
