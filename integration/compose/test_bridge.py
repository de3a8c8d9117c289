"""Tests docker/compose/bridge.yaml, which runs one zkbridge server.

Clients connect from the host and from containers. The server's container is stopped, killed and replaced.
"""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from integration.compose.clients import TIMEOUT_S, Writer, zookeeper
from integration.compose.harness.engine import Engine
from integration.compose.harness.images import CLIENT, DOCKERFILE, ZOOKEEPER, provide
from integration.compose.harness.project import COMPOSE_FILES, Project, project
from integration.peers.process import ask_four_letters, free_port
from integration.peers.requirements import refuse
from integration.zkcli.transcript import ZkCli
from tests.waiting import wait_until

PORT = free_port()
WITH_OUR_IMAGE = [file for file in sorted(COMPOSE_FILES.glob("*.yaml")) if "ZKBRIDGE_IMAGE" in file.read_text()]
KAZOO = """
from kazoo.client import KazooClient
client = KazooClient("bridge:2181")
client.start(timeout=60)
client.create("/container/of/kazoo", b"made there", makepath=True)
print(client.get("/host")[0].decode())
client.stop()
"""


@pytest.fixture(scope="module")
def bridge(engine: Engine, product: str) -> Iterator[Project]:
    with project(
        engine, COMPOSE_FILES / "bridge.yaml", {"ZKBRIDGE_IMAGE": product, "ZKBRIDGE_PORT": str(PORT)}
    ) as made:
        made.up()
        yield made


@pytest.mark.parametrize("file", WITH_OUR_IMAGE, ids=lambda file: file.stem)
def test_a_file_builds_our_image_where_no_registry_has_it(file: Path) -> None:
    services = yaml.safe_load(file.read_text())["services"].values()
    builds = [service["build"] for service in services if "ZKBRIDGE_IMAGE" in service["image"]]
    assert builds
    for build in builds:
        assert (file.parent / build["context"] / build["dockerfile"]).resolve() == DOCKERFILE
        assert (file.parent / build["context"] / "pyproject.toml").exists()


def test_this_machine_and_a_container_see_one_tree(engine: Engine, bridge: Project) -> None:
    client_image = provide(engine, CLIENT)
    with zookeeper(PORT) as client:
        client.create("/host", b"made here")
        assert bridge.run_client(client_image, "python3", "-c", KAZOO) == "made here"
        assert client.get("/container/of/kazoo")[0] == b"made there"


def test_zookeepers_own_shell_works_from_a_container(engine: Engine, bridge: Project) -> None:
    image = provide(engine, ZOOKEEPER)
    lines = b"create /shell words\nset /shell others\nget /shell\nstat /shell\nquit\n"
    output = bridge.run_client(image, "zkCli.sh", "-server", "bridge:2181", stdin=lines)
    assert "\nothers\n" in output
    assert "dataVersion = 1" in output


def test_zookeepers_own_shell_works_from_this_machine(bridge: Project, tmp_path: Path) -> None:
    with zookeeper(PORT) as client:
        client.create("/for-the-shell", b"read on the host")
    output = ZkCli(tmp_path, f"127.0.0.1:{PORT}").execute(["get", "/for-the-shell"])
    assert output.endswith("read on the host\nexit status 0\n")


def test_the_health_check_and_zkserver_status_succeed(bridge: Project) -> None:
    health = bridge.state("bridge")["Health"]
    assert isinstance(health, dict)
    assert health["Status"] == "healthy"
    assert "Mode: standalone" in bridge.ask("bridge", "zkServer.sh", "status")


def test_the_server_is_unprivileged_and_writes_only_to_its_volume(engine: Engine, bridge: Project) -> None:
    container = bridge.container("bridge")
    status = bridge.ask("bridge", "cat", "/proc/1/status")
    fields = dict(line.split(":\t", 1) for line in status.splitlines() if ":\t" in line)
    assert fields["Uid"].split() == ["1000"] * 4
    assert int(fields["CapEff"], 16) == 0
    assert fields["NoNewPrivs"] == "1"
    assert engine("diff", container) == ""
    refused = engine.run("exec", "--user", "root", container, "touch", "/opt/zkbridge/x")
    assert "Read-only file system" in refused.stderr
    assert "member" in bridge.ask("bridge", "find", "/data", "-maxdepth", "2")


def test_its_port_answers_the_four_letter_words_that_the_file_allows(bridge: Project) -> None:
    assert ask_four_letters(PORT, "ruok") == "imok"
    assert "zk_znode_count\t" in ask_four_letters(PORT, "mntr")
    assert "not in the whitelist" in ask_four_letters(PORT, "dump")


def test_its_log_is_a_json_object_a_line_and_names_the_compiled_build(bridge: Project) -> None:
    lines = [json.loads(line) for line in bridge.logs("bridge").splitlines() if line.startswith("{")]
    assert lines, bridge.logs("bridge")
    assert any("compiled" in str(line) for line in lines[:3]), lines[:3]


def test_a_stop_exits_with_zero_and_loses_no_write(bridge: Project) -> None:
    with Writer(PORT, "/stopped") as writer:
        bridge.compose("stop bridge")
        assert bridge.state("bridge")["ExitCode"] == 0
        bridge.up("bridge")
        writer.wait_for_more(10)
    with zookeeper(PORT) as client:
        writer.check(client)


def test_a_killed_server_is_restarted_and_loses_no_write(engine: Engine, bridge: Project) -> None:
    before = bridge.state("bridge")["StartedAt"]
    pid = int(engine("inspect", "--format", "{{.State.Pid}}", bridge.container("bridge")))
    with Writer(PORT, "/killed") as writer:
        # Docker does not restart a container that `docker kill` ended.
        try:
            os.kill(pid, signal.SIGKILL)
        except (PermissionError, ProcessLookupError) as error:
            refuse(f"the container's process can't be killed from here: {error}")
        wait_until(lambda: bridge.state("bridge")["StartedAt"] != before, TIMEOUT_S, "it is started again")
        writer.wait_for_more(10)
    with zookeeper(PORT) as client:
        writer.check(client)


def test_a_session_lives_through_a_restart_of_the_container(bridge: Project) -> None:
    with zookeeper(PORT) as client:
        client.create("/ephemeral", b"", ephemeral=True)
        session = client.client_id[0]
        bridge.compose("restart bridge")
        bridge.wait_healthy("bridge")
        assert client.retry(client.get, "/ephemeral")[1].ephemeralOwner == session
        assert client.client_id[0] == session


def test_a_container_recreated_on_its_volume_loses_no_write(bridge: Project) -> None:
    before = bridge.container("bridge")
    with Writer(PORT, "/replaced") as writer:
        bridge.compose("rm --force --stop bridge")
        bridge.up("bridge")
        assert bridge.container("bridge") != before
        writer.wait_for_more(10)
    with zookeeper(PORT) as client:
        writer.check(client)
