"""Provides servers, ours or real ones, to client test suites that normally start ZooKeeper themselves.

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
    """The script and the environment with which a suite starts its servers."""

    script: Path
    """A script that a suite calls in place of ZooKeeper's `zkServer.sh start-foreground CONFIG`. See `zk_server`."""
    environment: Mapping[str, str]
    """The variables that the suite must pass on to the script."""
    stage: Stage

    def without_stage(self) -> SuiteServers:
        """Returns a copy whose script starts a new standalone server for each test, with that test's settings."""
        return replace(self, environment={zk_server.COMMAND: self.environment[zk_server.COMMAND]})


def is_full_run() -> bool:
    """Returns whether client suites run in full, as in `make test-long`, or in their short form."""
    return bool(os.environ.get("ZKBRIDGE_WHOLE_SUITES"))


def member_kind() -> type[QuorumMember]:
    """Returns the class of the ensemble's servers: zkbridge's, or ZooKeeper's with ZKBRIDGE_TEST_TARGET=zookeeper."""
    return RealMember if os.environ.get("ZKBRIDGE_TEST_TARGET") == "zookeeper" else OurMember


def command_of(kind: type[QuorumMember], folder: Path) -> list[str]:
    """Returns the command that starts a server, without the path of its configuration file."""
    if kind is RealMember:
        return zookeeper_command(folder, [])[:-1]
    return [*our_python(), "-m", "zkbridge", "serve", "--config"]


@contextmanager
def _ensemble(
    kind: type[QuorumMember], folder: Path, settings: Mapping[str, str]
) -> Iterator[Sequence[ZooKeeperServer]]:
    """Starts an ensemble of three, or three servers on a real etcd with ZKBRIDGE_TEST_TARGET=external."""
    if os.environ.get("ZKBRIDGE_TEST_TARGET") == "external":
        with bridges_on_etcd(folder, 3, settings) as bridges:
            yield bridges
    else:
        # A client that knew the members' real addresses would reconnect there when a test stops its server.
        with Quorum(kind, folder, settings=settings, publishes_addresses=False) as quorum:
            yield quorum.members


@contextmanager
def suite_servers(folder: Path, settings: Mapping[str, str] | None = None) -> Iterator[SuiteServers]:
    """Starts an ensemble for all single-server tests, and writes the script with which a suite starts servers."""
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
