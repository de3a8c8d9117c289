"""Assigns every test to its tiers. docs/testing.md describes the tiers, and tests/run_tier.py runs them.

The long tier holds every test at full size, so a new test file always runs somewhere. The shorter tiers select folders,
files or single tests from the long tier, and run them with fewer seeds and examples.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class Part:
    """A set of tests that run in one invocation of pytest."""

    name: str
    paths: Sequence[str]
    """Folders, files or single tests."""
    without: Sequence[str] = ()
    """The folders, files or single tests within `paths` that this pytest run excludes, because another run has them."""
    peers: Sequence[str] = ()
    """The external programs that the tests need, as group names from integration/peers/prefetch.py.

    If this is empty, the tests must need nothing but Python.
    """
    scale: float = 1.0
    is_compiled: bool = True
    workers: int = 3
    """The number of pytest workers. Tests of real processes often wait, so three workers keep two cores busy."""
    environment: Mapping[str, str] = field(default_factory=dict)
    arguments: Sequence[str] = ()


def _in(folder: str, names: str) -> list[str]:
    return [f"{folder}/{name}" for name in names.split()]


SHORT = 0.1
ENSEMBLE_SIMULATION = "tests/simulation/ensemble"

CHECK = (Part("unit", ["tests"], without=[ENSEMBLE_SIMULATION], scale=SHORT, is_compiled=False),)

TEST = (
    *CHECK,
    Part("ensemble-simulation", [ENSEMBLE_SIMULATION], scale=SHORT, is_compiled=False, workers=2),
    Part(
        "processes",
        [
            *_in("integration", "abuse releases start"),
            *_in("integration/clients", "test_kazoo_recipes.py test_failover.py test_session_lines.py"),
            *_in("integration/durability", "test_bridge_kill.py test_kill.py test_bridge_ledger.py test_damage.py"),
            *_in("integration/packaging", "test_compiled_sources.py test_failures.py"),
        ],
        without=_in("integration/abuse", "test_endings.py test_many_connections.py"),
        scale=SHORT,
        is_compiled=False,
    ),
)

COMPAT = (
    Part(
        "zookeeper",
        _in("integration", "conformance zkcli abuse/test_endings.py kafka/test_kafka.py"),
        peers=["zookeeper", "kafka"],
        scale=SHORT,
    ),
    Part(
        "etcd",
        [*_in("integration/etcd", "behaviour conformance etcdctl"), "integration/external/test_sharing.py"],
        # This test runs for a fixed minute and needs a steady rate.
        without=[
            "integration/etcd/etcdctl/test_maintenance.py::test_check_perf_runs_to_its_end_without_a_failed_request"
        ],
        peers=["etcd", "etcd-next"],
        scale=SHORT,
    ),
    Part(
        "compiled",
        [
            *_in("integration", "releases clients/test_failover.py packaging/test_gil_free_writes.py"),
            *_in("integration/durability", "test_bridge_kill.py test_kill.py"),
        ],
        peers=["system-tools"],
        scale=SHORT,
    ),
    Part(
        "docs",
        _in("integration", "docs compose/test_bridge.py"),
        peers=["zookeeper", "kafka", "curator", "etcd", "image", "system-tools"],
        workers=2,
    ),
)

EXTERNAL = {"ZKBRIDGE_TEST_TARGET": "external"}

LONG = (
    # These tests replace functions and plant bugs, which compiled classes do not allow.
    Part("simulation", ["tests"], is_compiled=False, workers=2),
    Part("durability", _in("integration", "durability releases"), peers=["etcd", "system-tools"]),
    Part("faults", ["integration/faults"], peers=["zookeeper", "etcd", "go-tools", "system-tools"], workers=2),
    Part("zookeeper", _in("integration", "conformance abuse zkcli kafka"), peers=["zookeeper", "kafka"]),
    Part(
        "etcd",
        ["integration/etcd"],
        without=["integration/etcd/kubernetes"],
        peers=["etcd", "etcd-next", "etcd-clients", "go-tools", "kubernetes", "system-tools"],
    ),
    Part(
        "clients",
        ["integration/clients"],
        peers=["zookeeper", "client-suites"],
        environment={"ZKBRIDGE_WHOLE_SUITES": "1"},
    ),
    Part("external", ["integration/external"], peers=["zookeeper", "kafka", "etcd", "etcd-old", "client-suites"]),
    Part(
        "external-differential",
        ["integration/conformance/differential/test_differential.py"],
        peers=["zookeeper", "etcd"],
        # The test compares the order of zxids, and unrelated writes share one when they are merged.
        environment={**EXTERNAL, "ZKBRIDGE_ETCD_MERGE": "false"},
        arguments=["--operations", "4000"],
    ),
    Part(
        "external-clients",
        _in("integration", "clients/test_kazoo_recipes.py clients/test_curator.py zkcli kafka"),
        peers=["zookeeper", "kafka", "etcd", "client-suites"],
        environment=EXTERNAL,
    ),
    Part("compose", ["integration/compose"], peers=["zookeeper", "kafka", "etcd", "all-images"], workers=2),
    Part("kubernetes", _in("integration", "deploy etcd/kubernetes"), peers=["etcd", "kubernetes", "system-tools"]),
    Part(
        "tools",
        _in("integration", "docs start bench peers"),
        peers=["zookeeper", "kafka", "curator", "etcd", "go-tools", "system-tools"],
    ),
    # These tests build and install both wheels themselves. One worker keeps their compiler away from their servers.
    Part("packaging", ["integration/packaging"], peers=["kafka", "etcd", "system-tools"], is_compiled=False, workers=1),
)

TIERS: Mapping[str, Sequence[Part]] = {"check": CHECK, "test": TEST, "compat": COMPAT, "long": LONG}
