"""Tests how the container image's entry point interprets its command, its environment and a mounted zoo.cfg."""

import errno
import os
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from zkbridge.commands import image
from zkbridge.commands.image import Start, health, plan
from zkbridge.config.load import build_config, load_config
from zkbridge.config.zoo_cfg import read_zoo_cfg

SERVER = ("zkServer.sh", "start-foreground")


def _keys(start: Start) -> dict[str, str]:
    assert start.config is not None
    return read_zoo_cfg(start.config).settings


def test_without_any_setting_it_is_the_official_image_s_configuration() -> None:
    start = plan(SERVER, {}, None)
    assert start.command == ("zkbridge", "serve")
    assert start.config is not None
    assert start.config.splitlines() == [
        "dataDir=/data",
        "dataLogDir=/datalog",
        "tickTime=2000",
        "initLimit=5",
        "syncLimit=2",
        "autopurge.snapRetainCount=3",
        "autopurge.purgeInterval=0",
        "maxClientCnxns=60",
        "standaloneEnabled=true",
        "admin.enableServer=true",
        "server.1=localhost:2888:3888;2181",
    ]
    assert (start.my_id, start.data_dir, start.notes) == ("1", "/data", ())


def test_the_configuration_that_it_makes_starts_a_server_on_every_interface() -> None:
    config = build_config({}, read_zoo_cfg(plan(SERVER, {}, None).config or ""), "zoo.cfg")
    assert (str(config.data_dir), config.client_port, config.tick_time_ms) == ("/data", 2181, 2000)
    assert config.client_host in ("", "0.0.0.0")


def test_each_setting_of_the_official_image_has_its_key() -> None:
    environment = {
        "ZOO_TICK_TIME": "3000",
        "ZOO_INIT_LIMIT": "7",
        "ZOO_SYNC_LIMIT": "3",
        "ZOO_MAX_CLIENT_CNXNS": "0",
        "ZOO_STANDALONE_ENABLED": "false",
        "ZOO_ADMINSERVER_ENABLED": "false",
        "ZOO_AUTOPURGE_PURGEINTERVAL": "1",
        "ZOO_AUTOPURGE_SNAPRETAINCOUNT": "5",
        "ZOO_4LW_COMMANDS_WHITELIST": "srvr, ruok",
        "ZOO_CFG_EXTRA": "jute.maxbuffer=2000000 extendedTypesEnabled=true",
        "ZOO_DATA_DIR": "/elsewhere",
        "ZOO_MY_ID": "3",
        "ZOO_SERVERS": "server.3=zoo:2888:3888;2182",
    }
    start = plan(SERVER, environment, None)
    keys = _keys(start)
    assert {key: keys[key] for key in ("tickTime", "maxClientCnxns", "4lw.commands.whitelist", "jute.maxbuffer")} == {
        "tickTime": "3000",
        "maxClientCnxns": "0",
        "4lw.commands.whitelist": "srvr, ruok",
        "jute.maxbuffer": "2000000",
    }
    assert start.data_dir == "/elsewhere" and start.my_id == "3"
    assert read_zoo_cfg(start.config or "").members == {"server.3": "zoo:2888:3888;2182"}


def test_several_servers_are_an_ensemble_of_which_this_is_one() -> None:
    servers = " ".join(f"server.{number}=127.0.0.{number}:2888:3888;2181" for number in (1, 2, 3))
    start = plan(SERVER, {"ZOO_SERVERS": servers, "ZOO_MY_ID": "2"}, None)
    config = build_config({}, read_zoo_cfg(start.config or ""), "zoo.cfg", int(start.my_id))
    assert config.ensemble is not None
    assert (config.ensemble.name, config.ensemble.listen_peer_urls) == ("server.2", ("http://127.0.0.2:2888",))
    assert config.ensemble.initial_cluster.count("http://") == 3


def test_an_older_image_s_port_is_taken() -> None:
    start = plan(SERVER, {"ZOO_PORT": "2300"}, None)
    assert build_config({}, read_zoo_cfg(start.config or ""), "zoo.cfg").client_port == 2300


def _served(environment, mounted=None):
    """Returns the configuration with which the container image would start `zkbridge serve`."""
    start = plan(SERVER, environment, mounted)
    return load_config({"config": image._in_memory(start.config)}, environment)


def test_jvm_flags_set_server_settings_and_unused_flags_are_logged() -> None:
    flags = "-Xmx512m -Dzookeeper.4lw.commands.whitelist=ruok -Djute.maxbuffer=4194304 -Dsome.thing=1"
    config = _served({"JVMFLAGS": flags, "SERVER_JVMFLAGS": "-Dzookeeper.extendedTypesEnabled=true"})
    assert (config.whitelist, config.jute_maxbuffer, config.extended_types) == ({"ruok", "srvr"}, 4194304, True)
    assert config.notes[-1].startswith("JVMFLAGS: -Xmx512m -Dsome.thing: no effect")


def test_the_users_of_sasl_are_named_by_java_s_flags() -> None:
    config = _served({"SERVER_JVMFLAGS": "-Djava.security.auth.login.config=/conf/jaas.conf"})
    assert config.sasl.jaas_path == "/conf/jaas.conf"


def test_a_mounted_file_is_used_unchanged_and_overrides_jvm_flags() -> None:
    mounted = "dataDir=/mine\nclientPort=2200\nmaxCnxns=1\n"
    environment = {"ZOO_TICK_TIME": "9", "JVMFLAGS": "-Dzookeeper.maxCnxns=5"}
    start, config = plan(SERVER, environment, mounted), _served(environment, mounted)
    assert (start.config, start.data_dir, config.max_cnxns, config.tick_time_ms) == (mounted, "/mine", 1, 3000)


def test_the_image_hands_the_folder_of_java_env_to_the_server(tmp_path, monkeypatch):
    (tmp_path / "java.env").write_text("JVMFLAGS=-Dzookeeper.maxCnxns=7\n")
    started = []
    monkeypatch.setattr(os, "environ", {"ZOO_CONF_DIR": str(tmp_path)})
    monkeypatch.setattr(sys, "argv", ["image", *SERVER])
    monkeypatch.setattr(image, "_prepare", lambda start: None)
    monkeypatch.setattr(os, "execvp", lambda _, command: started.append(command))
    image.main()
    assert load_config({"config": started[0][-1]}, os.environ).max_cnxns == 7


def test_the_health_check_takes_the_environment_of_the_server():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={"ZOOCFGDIR": "/a=b"}) as server:
        server.stdin.write(b"started\n")
        server.stdin.flush()
        assert server.stdout.readline() == b"started\n"
        assert image._adopt_server_identity(str(server.pid), {}) == {"ZOOCFGDIR": "/a=b"}


def test_another_verb_of_zkserver_is_refused(monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", ["image", "zkServer.sh", "start"])
    assert image.main() == 1
    assert "start-foreground" in capsys.readouterr().err


def test_a_file_that_config_or_its_variable_names_replaces_the_mounted_one(tmp_path):
    path = tmp_path / "own.cfg"
    path.write_bytes(b"\xef\xbb\xbfclientPortAddress=127.0.0.1\r\n")
    assert image._mounted(("--config", str(path)), {}) == "clientPortAddress=127.0.0.1\n"
    assert image._mounted(SERVER, {"ZKBRIDGE_CONFIG": str(path)}) == "clientPortAddress=127.0.0.1\n"


@pytest.mark.parametrize("variable", ["ZOO_ENABLE_ADMIN_SERVER", "ZOOKEEPER_ADMIN_ENABLE_SERVER"])
def test_the_variables_of_other_images_turn_the_admin_server_off(variable):
    assert _served({}).admin is not None
    assert _served({variable: "false"}).admin is None


def test_only_the_file_argument_of_zkserver_must_exist(tmp_path: Path) -> None:
    """The arguments of other commands are not treated as files."""
    environment = {"ZOO_CONF_DIR": str(tmp_path)}
    for words in ((), SERVER, ("--name=zoo1", "--log-level", "debug"), ("etcd", "--name", "n1", "--data-dir", "/d")):
        assert image._mounted(words, environment) is None
    with pytest.raises(FileNotFoundError):
        image._mounted((*SERVER, "mine.cfg"), environment)
    (tmp_path / "mine.cfg").write_text("clientPort=2200\n")
    assert image._mounted((*SERVER, "mine.cfg"), environment) == "clientPort=2200\n"


def test_variables_of_other_images_are_named() -> None:
    start = plan(SERVER, {"ZOOKEEPER_CLIENT_PORT": "2181", "ALLOW_ANONYMOUS_LOGIN": "yes"}, None)
    assert start.notes[0].startswith("ALLOW_ANONYMOUS_LOGIN, ZOOKEEPER_CLIENT_PORT: no effect")


@pytest.mark.parametrize(
    ("words", "command"),
    [
        ((), ("zkbridge", "serve")),
        (("zkServer.sh",), ("zkbridge", "serve")),
        (("/usr/local/bin/zkServer.sh", "start-foreground"), ("zkbridge", "serve")),
        (("--log-level", "debug"), ("zkbridge", "serve", "--log-level", "debug")),
        (("etcd", "--name", "n1"), ("etcdcore", "--name", "n1")),
        (("/usr/local/bin/etcd", "--name=n1"), ("etcdcore", "--name=n1")),
        (("etcdcore", "snapshot", "status", "f"), ("etcdcore", "snapshot", "status", "f")),
        (("zkbridge", "config", "check", "f"), ("zkbridge", "config", "check", "f")),
        (("sh", "-c", "true"), ("sh", "-c", "true")),
    ],
)
def test_each_container_command_maps_to_the_expected_program(words: tuple[str, ...], command: tuple[str, ...]) -> None:
    start = plan(words, {}, None)
    assert start.command == command
    assert (start.config is not None) == (command[:2] == ("zkbridge", "serve"))


@pytest.mark.parametrize(
    ("number", "remedy"),
    [(errno.EACCES, "chown"), (errno.EROFS, "read-only"), (errno.ENOSPC, "free some space"), (errno.EIO, "volume")],
)
def test_an_unusable_directory_is_reported_with_a_remedy(number: int, remedy: str) -> None:
    assert remedy in image._remedy(OSError(number, os.strerror(number)))


def test_the_data_directory_gets_its_id_once_and_nothing_else(tmp_path: Path) -> None:
    folder = tmp_path / "data"
    folder.mkdir()
    # As root, the entry point would chown the directory and drop its privileges, which a test must not do.
    if os.geteuid() != 0:
        image._prepare(Start((), "", "4", str(folder)))
        image._prepare(Start((), "", "5", str(folder)))
        assert [path.name for path in folder.iterdir()] == ["myid"]
        assert (folder / "myid").read_text() == "4\n"


@pytest.fixture
def answering() -> Iterator[int]:
    """Yields a port that answers the four-letter word `srvr` once."""
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def answer() -> None:
            connection, _ = listener.accept()
            with connection:
                if connection.recv(4) == b"srvr":
                    connection.sendall(b"Mode: standalone\n")

        thread = threading.Thread(target=answer)
        thread.start()
        yield listener.getsockname()[1]
        thread.join()


def test_a_server_that_answers_is_healthy(answering: int, tmp_path: Path) -> None:
    config = tmp_path / "zoo.cfg"
    config.write_text(f"dataDir={tmp_path}\nclientPort={answering}\n")
    assert health({}, "self", ["python", "/bin/zkbridge", "serve", "--config", str(config)]) == 0


def test_the_health_check_reads_the_flags_that_a_restriction_needs(answering, tmp_path):
    config = tmp_path / "zoo.cfg"
    config.write_text(f"dataDir={tmp_path}\nclientPort={answering}\nsessionRequireClientSASLAuth=true\n")
    server = ["zkbridge", "serve", "--skip-acl", "--config", str(config), "--jaas-config", "/jaas"]
    assert image._client_address({"ZKBRIDGE_ENFORCE_QUOTA": "1"}, "self", server) == ("127.0.0.1", answering, False)
    assert health({}, "self", server) == 0


def test_a_port_without_a_listener_is_not_healthy(tmp_path: Path) -> None:
    config = tmp_path / "zoo.cfg"
    config.write_text(f"dataDir={tmp_path}\nclientPort=1\n")
    assert health({}, "self", ["zkbridge", "serve", f"--config={config}"]) == 1
    assert health({"ETCD_LISTEN_CLIENT_URLS": "http://0.0.0.0:1"}, "self", ["python", "/bin/etcdcore"]) == 1
