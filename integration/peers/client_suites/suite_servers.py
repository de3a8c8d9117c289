"""Servers for suites of clients that start a ZooKeeper themselves: what they get in its place, ours or the real one.

with suite_servers(folder) as servers:
    run_the_suite(environment=servers.environment, zookeeper_bin=servers.script.parent)
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from integration.peers.build import our_python
from integration.peers.client_suites import zk_server
from integration.peers.client_suites.stage import SUPER_DIGEST, Stage
from integration.peers.external import bridges_on_etcd
from integration.peers.quorum import OurMember, Quorum, QuorumMember, RealMember
from integration.peers.servers import ZooKeeperServer, zookeeper_command

SETTINGS: Final = {
    "tickTime": "500",
    "maxSessionTimeout": "60000",
    "reconfigEnabled": "true",
    "DigestAuthenticationProvider.superDigest": SUPER_DIGEST,
    "znode.container.checkIntervalMs": "500",
}


@dataclass(frozen=True, slots=True)
class SuiteServers:
    """What a suite is told."""

    script: Path
    """Called as ZooKeeper's own `zkServer.sh start-foreground CONFIG`; see `zk_server`."""
    environment: Mapping[str, str]
    """What the script needs, by way of the suite."""
    stage: Stage

    def without_stage(self) -> SuiteServers:
        """The script starts a new standalone server for each test, with that test's settings."""
        return replace(self, environment={zk_server.COMMAND: self.environment[zk_server.COMMAND]})


def is_whole() -> bool:
    """Whether each client suite runs whole, as in `make test-long`, or in its short form."""
    return bool(os.environ.get("ZKBRIDGE_WHOLE_SUITES"))


def member_kind() -> type[QuorumMember]:
    """ZooKeeper's own members with ZKBRIDGE_TEST_TARGET=zookeeper, to judge a failure by."""
    return RealMember if os.environ.get("ZKBRIDGE_TEST_TARGET") == "zookeeper" else OurMember


def command_of(kind: type[QuorumMember], folder: Path) -> list[str]:
    """The words before a configuration's path."""
    if kind is RealMember:
        return zookeeper_command(folder, [])[:-1]
    return [*our_python(), "-m", "zkbridge", "serve", "--config"]


@contextmanager
def _ensemble(
    kind: type[QuorumMember], folder: Path, settings: Mapping[str, str]
) -> Iterator[Sequence[ZooKeeperServer]]:
    """Three servers of one tree, with ZKBRIDGE_TEST_TARGET=external bridges on a real etcd."""
    if os.environ.get("ZKBRIDGE_TEST_TARGET") == "external":
        with bridges_on_etcd(folder, 3, settings) as bridges:
            yield bridges
    else:
        # Clients that knew the members' own addresses would go on there when a test stops its server.
        with Quorum(kind, folder, settings=settings, tells_addresses=False) as quorum:
            yield quorum.members


@contextmanager
def suite_servers(folder: Path, settings: Mapping[str, str] | None = None) -> Iterator[SuiteServers]:
    """An ensemble of three for the tests that want one server, and the script that starts what others want."""
    kind = member_kind()
    folder.mkdir(parents=True, exist_ok=True)
    script = folder / "bin" / "zkServer.sh"
    script.parent.mkdir()
    script.write_text(f'#!/bin/sh\nexec {sys.executable} -S -E {zk_server.__file__} "$@"\n')
    script.chmod(0o755)
    is_spread = bool(os.environ.get("ZKBRIDGE_SPREAD_CLIENTS"))
    ensemble = _ensemble(kind, folder / "stage", {**SETTINGS, **(settings or {})})
    with ensemble as members, Stage(members, is_spread) as stage:
        environment = {zk_server.STAGE: str(stage.port), zk_server.COMMAND: json.dumps(command_of(kind, folder))}
        yield SuiteServers(script, environment, stage)
