"""Installs, downloads and builds the third-party programs before the tests start, so that no build slows a test.

`python -m integration.peers.prefetch [NAME...]` provides the named groups of programs, or all groups.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

import pytest

from integration.clients.test_go_zookeeper import binary as go_zookeeper_tests
from integration.compose.harness import images
from integration.compose.harness.engine import running_engine
from integration.docs.programs import CURATOR_JARS
from integration.etcd import go_tests
from integration.etcd.jetcd.test_jetcd import COORDINATES as JETCD_JARS
from integration.peers import golang, machine, maven
from integration.peers.client_suites import c_suite, java_suites, kazoo_suite
from integration.peers.kafka import KAFKA_JARS
from integration.peers.requirements import require_java
from integration.peers.servers import ZOOKEEPER_JARS
from zkbridge.packaging import prerequisites

Steps = dict[str, Callable[[], object]]


@dataclass(frozen=True, slots=True)
class Group:
    """The system programs (keys of `machine.PROGRAMS`) and the cached downloads and builds that some tests need."""

    programs: Sequence[str]
    steps: Mapping[str, Callable[[], object]] = field(default_factory=dict)


def _jars(name: str, coordinates: Sequence[str]) -> Steps:
    def install() -> None:
        require_java()
        maven.install_jars(name, coordinates)

    return {f"the jars of {name}": install}


def _go_programs(*programs: golang.GoProgram) -> Steps:
    return {f"{program.name} {program.version}": partial(golang.install, program) for program in programs}


def _images(*names: str) -> Steps:
    def build(name: str) -> None:
        with running_engine() as engine:
            images.provide(engine, name)

    return {f"the container image {name}": partial(build, name) for name in names}


GROUPS = {
    "zookeeper": Group(("java", "maven"), _jars("zookeeper", ZOOKEEPER_JARS)),
    "kafka": Group(("java", "maven"), _jars("kafka", KAFKA_JARS)),
    "curator": Group(("java", "maven"), _jars("curator", CURATOR_JARS)),
    "etcd": Group(("golang",), _go_programs(golang.ETCD, golang.ETCDCTL, golang.ETCDUTL)),
    "etcd-next": Group(("golang",), _go_programs(golang.ETCD_NEXT, golang.ETCDCTL_NEXT)),
    "etcd-old": Group(("golang",), _go_programs(golang.ETCD_OLD, golang.ETCD_MINIMUM)),
    "etcd-clients": Group(
        ("golang", "java", "maven"),
        _jars("jetcd", JETCD_JARS) | {"the tests of etcd's Go client": go_tests.clientv3_binary},
    ),
    "go-tools": Group(
        ("golang",),
        _go_programs(golang.BENCHMARK, golang.BBOLT, golang.H2SPEC)
        | {folder.name: partial(golang.build_module, folder) for folder in golang.OWN_MODULES},
    ),
    "client-suites": Group(
        ("java", "maven", "golang", "compiler", "cppunit"),
        {
            "kazoo's tests": kazoo_suite.install,
            "the tests of ZooKeeper's and Curator's Java clients": java_suites.install,
            "the tests of ZooKeeper's C client": c_suite.install,
            "the tests of go-zookeeper": go_zookeeper_tests,
        },
    ),
    "kubernetes": Group(
        ("golang", "openssl"),
        {"the tests of the Kubernetes storage interface": go_tests.store_binary}
        | {
            f"the Kubernetes API server's tests of {suite}": partial(go_tests.apiserver_binary, suite)
            for suite in go_tests.APISERVER_SUITES
        }
        | {"the Kubernetes API server and controllers": go_tests.kubernetes},
    ),
    "image": Group(("docker", "java", "maven"), _images(images.PRODUCT, images.CLIENT, images.ZOOKEEPER)),
    "all-images": Group(("docker", "java", "maven", "golang"), _images(*images.ALL)),
    "system-tools": Group(("curl", "openssl", "systemd-analyze", "network", "compiler", "headers")),
}


def main(names: Sequence[str]) -> int:
    """Provides the named groups of programs, and returns the exit status.

    A missing program is an error where CI=true. Elsewhere the tests that need the program are skipped.
    """
    if unknown := [name for name in names if name not in GROUPS]:
        raise SystemExit(f"unknown group of peers {unknown[0]!r}; the groups are {', '.join(GROUPS)}")
    groups = [GROUPS[name] for name in names or GROUPS]
    programs = list(dict.fromkeys(program for group in groups for program in group.programs))
    status = prerequisites.main(programs, machine.PROGRAMS)
    steps = {what: step for group in groups for what, step in group.steps.items()}
    for number, (what, step) in enumerate(steps.items(), 1):
        print(f"peer {number} of {len(steps)}: {what}", flush=True)
        try:
            step()
        except pytest.skip.Exception as missing:
            print(f"the tests that need it will be skipped: {missing}", file=sys.stderr)
        except pytest.fail.Exception as missing:
            print(missing, file=sys.stderr)
            status = 1
    return status


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
