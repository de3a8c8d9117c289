"""Tests that our image applies the variables of ZooKeeper's official image, and reports those that it ignores."""

from __future__ import annotations

from pathlib import Path

import pytest

from integration.compose.clients import zookeeper
from integration.compose.harness.container import container
from integration.compose.harness.engine import Engine

WORDS = {"ZOO_4LW_COMMANDS_WHITELIST": "*"}


def _settings(conf: str) -> dict[str, str]:
    return dict(line.partition("=")[::2] for line in conf.splitlines() if "=" in line)


def test_every_setting_of_the_official_image_is_taken(engine: Engine, product: str) -> None:
    environment = {
        **WORDS,
        "ZOO_TICK_TIME": "1000",
        "ZOO_MAX_CLIENT_CNXNS": "7",
        "ZOO_ADMINSERVER_ENABLED": "false",
        "ZOO_CFG_EXTRA": "minSessionTimeout=2500 maxSessionTimeout=90000",
        "JVMFLAGS": "-Xmx512m -Dzookeeper.maxResponseCacheSize=100 -Djute.maxbuffer=2000000",
    }
    with container(engine, product, environment) as started:
        output = _settings(started.ask("conf"))
        with zookeeper(started.port(2181)) as client:
            # The data exceeds the default limit of one megabyte.
            client.create("/large", bytes(1_900_000))
    wanted = {
        "tickTime": "1000",
        "maxClientCnxns": "7",
        "minSessionTimeout": "2500",
        "maxSessionTimeout": "90000",
    }
    assert {key: output.get(key) for key in wanted} == wanted


def test_a_mounted_file_overrides_the_environment(engine: Engine, product: str, tmp_path: Path) -> None:
    file = tmp_path / "zoo.cfg"
    file.write_text("dataDir=/data\nclientPort=2181\ntickTime=1234\n4lw.commands.whitelist=conf\n")
    tmp_path.chmod(0o755)
    file.chmod(0o644)
    mount = ["--volume", f"{file}:/conf/zoo.cfg:ro"]
    with container(engine, product, {"ZOO_TICK_TIME": "1000"}, mount) as started:
        assert _settings(started.ask("conf"))["tickTime"] == "1234"


@pytest.mark.parametrize(
    ("name", "value", "message"),
    [
        ("ZOO_LOG4J_PROP", "DEBUG,CONSOLE", "ZKBRIDGE_LOG_LEVEL"),
        ("ZOO_DATA_LOG_DIR", "/elsewhere", "dataLogDir"),
        ("JVMFLAGS", "-Dzookeeper.nothing.knows.this=1", "nothing.knows.this"),
    ],
)
def test_a_variable_without_effect_is_reported_once(
    engine: Engine, product: str, name: str, value: str, message: str
) -> None:
    with container(engine, product, {**WORDS, name: value}) as started:
        started.ask("ruok")
        lines = [line for line in started.logs().splitlines() if message in line]
    assert len(lines) == 1, lines


def test_a_volume_that_it_may_not_write_ends_the_start_with_a_reason(engine: Engine, product: str) -> None:
    with container(engine, product, {}, ["--tmpfs", "/data:ro,mode=0555"]) as started:
        assert started.wait_ended() != 0
        assert "/data" in started.logs()


def test_started_as_root_it_chowns_the_volume_and_drops_privileges(
    engine: Engine, product: str, tmp_path: Path
) -> None:
    (tmp_path / "of root").mkdir(mode=0o700)
    flags = ["--user", "root", "--volume", f"{tmp_path / 'of root'}:/data"]
    with container(engine, product, WORDS, flags) as started:
        started.ask("ruok")
        status = engine("exec", started.identity, "cat", "/proc/1/status")
    assert "\nUid:\t1000\t1000\t1000\t1000\n" in status


def test_another_command_is_run_as_it_is(engine: Engine, product: str) -> None:
    with container(engine, product, {}, words=["zkbridge", "--version"]) as started:
        assert started.wait_ended() == 0
        assert "compiled" in started.logs()
