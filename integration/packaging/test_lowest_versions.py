"""Tests that the pure-Python wheel works with the lowest version that pyproject.toml allows for each dependency."""

import os
import subprocess
import sys
import tomllib
import urllib.request

import click
import grpc
import pytest
from packaging.requirements import Requirement

from etcdcore.cli.subcommands import commands as etcdcore_commands
from integration.packaging.flag_groups import (
    ANSWER_TIMEOUT_S,
    GROUPS,
    PUT,
    PUT_PATH,
    RANGE,
    RANGE_PATH,
    SASL,
    FlagFiles,
    address_of,
    bridge_flags,
    serve_once,
)
from integration.packaging.installed import IMPORT_ALL, Environment
from integration.peers.etcd import OurEtcd
from integration.peers.kazoo_session import connected
from integration.peers.process import ChildProcess, free_port
from integration.peers.requirements import refuse
from integration.peers.servers import Bridge
from tests.waiting import wait_until
from zkbridge.cli import main as zkbridge_commands
from zkbridge.packaging.wheels import PACKAGES, ROOT, BuildKind, build_wheel

pytestmark = pytest.mark.timeout(1800)

# The unit tests of the code that calls a dependency. They reach what no subcommand does here: SRV records, tokens,
# passwords, YAML files and malformed requests.
SUITES = (
    "tests/unit/etcdcore/api",
    "tests/unit/etcdcore/auth",
    "tests/unit/etcdcore/backup",
    "tests/unit/etcdcore/client",
    "tests/unit/etcdcore/config/flags",
    "tests/unit/etcdcore/http2",
    "tests/unit/etcdcore/member/admin/test_authentication.py",
    "tests/unit/etcdcore/proxy",
    "tests/unit/etcdcore/rpc",
    "tests/unit/etcdcore/storage/test_engines.py",
    "tests/unit/etcdcore/bootstrap/test_discovery.py",
    "tests/unit/etcdcore/logs/test_setup.py",
    "tests/unit/etcdcore/cli/test_subcommands.py",
    "tests/unit/etcdcore/tls/test_certificates.py",
    "tests/unit/etcdcore/web",
    "tests/unit/zkbridge/admin",
    "tests/unit/zkbridge/commands",
    "tests/unit/zkbridge/test_cli.py",
    "tests/unit/zkbridge/test_logs.py",
    "tests/unit/zkbridge/tls",
)
SUITE_TOOLS = ("hypothesis", "kazoo", "prometheus-client", "psutil", "pytest", "pytest-timeout")
RUNNING_SERVER = """
import importlib.util
from zkbridge.testing import ask_four_letter_word, running_server
assert importlib.util.find_spec("pytest") is None
with running_server() as server:
    print(ask_four_letter_word(server.port, "ruok"))
"""
TESTED = set()


def runs(*subcommands):
    """Returns a decorator for a test, and adds the subcommands that the test runs to TESTED."""
    TESTED.update(subcommands)
    return lambda test: test


def subcommands_of(name, command):
    if not isinstance(command, click.Group):
        return {name}
    context = click.Context(command)
    words = command.list_commands(context)
    return {found for word in words for found in subcommands_of(f"{name} {word}", command.get_command(context, word))}


def lowest_versions():
    pins = []
    for line in tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]:
        requirement = Requirement(line)
        bounds = [specifier.version for specifier in requirement.specifier if specifier.operator == ">="]
        assert len(bounds) == 1, f"{line} needs one lower bound"
        pins.append(f"{requirement.name}=={bounds[0]}")
    return pins


def install_lowest(directory, *others):
    if sys.version_info[:2] != (3, 11):
        refuse("the lowest versions have wheels only for the lowest supported Python; run this with Python 3.11")
    environment = Environment.create(directory)
    environment.pip("install", "--only-binary=:all:", build_wheel(BuildKind.PURE), *lowest_versions(), *others)
    return environment


@pytest.fixture(scope="module")
def lowest(tmp_path_factory):
    return install_lowest(tmp_path_factory.mktemp("lowest"))


@pytest.fixture
def servers_on_lowest(lowest, monkeypatch):
    """Makes the test's zkbridge and etcdcore servers run in the environment with the lowest dependency versions."""
    monkeypatch.setenv("ZKBRIDGE_TEST_PYTHON", str(lowest.python))
    monkeypatch.delenv("PYTHONPATH", raising=False)


@pytest.fixture
def etcd(servers_on_lowest, tmp_path):
    with OurEtcd(tmp_path / "etcd") as server:
        yield server


def call(address, path, request):
    with grpc.insecure_channel(address) as channel:
        return channel.unary_unary(path)(request, timeout=ANSWER_TIMEOUT_S)


def test_every_subcommand_has_a_test():
    assert subcommands_of("zkbridge", zkbridge_commands) | subcommands_of("etcdcore", etcdcore_commands) == TESTED


def test_every_module_imports(lowest):
    assert "zkbridge.keyspace.pb.keyspace_pb2" in lowest.run("python", "-c", IMPORT_ALL, ",".join(PACKAGES))


def test_running_server_works_without_pytest(lowest):
    assert lowest.run("python", "-c", RUNNING_SERVER) == "imok\n"


@pytest.mark.parametrize("program", PACKAGES)
def test_version_is_the_installed_one(lowest, program):
    assert lowest.version() in lowest.run(program, "--version").split()


def test_every_subcommand_has_help(lowest):
    for subcommand in sorted(TESTED):
        assert "usage:" in lowest.run(*subcommand.split(), "--help").lower()


@runs("zkbridge completion", "etcdcore completion")
@pytest.mark.parametrize("program", PACKAGES)
def test_completion_prints_a_script_and_completes_a_word(lowest, program):
    variable = f"_{program.upper()}_COMPLETE"
    for shell in ("bash", "zsh", "fish"):
        assert variable in lowest.run(program, "completion", shell)
    request = {variable: "bash_complete", "COMP_WORDS": f"{program} ser", "COMP_CWORD": "1"}
    assert lowest.run(program, variables=request) == "plain,serve\n"


@runs("zkbridge config check")
def test_config_check_reports_on_a_file(lowest, tmp_path):
    (tmp_path / "zoo.cfg").write_text(f"tickTime=2000\nclientPort=2181\ndataDir={tmp_path / 'data'}\n")
    assert "tickTime" in lowest.run("zkbridge", "config", "check", tmp_path / "zoo.cfg")


@runs("zkbridge serve")
def test_the_bridge_serves_on_all_its_ports(servers_on_lowest, tmp_path):
    flag_files = FlagFiles(tmp_path)
    words = bridge_flags(flag_files)
    server = Bridge(tmp_path / "server")
    server.child.command += words
    with server:
        with connected(server.address, sasl_options=SASL) as client:
            client.create("/a", b"one")
        with connected(
            address_of(words, "secure-client-addr"), use_ssl=True, ca=flag_files.authority.ca_file
        ) as client:
            assert client.get("/a")[0] == b"one"
        assert call(address_of(words, "etcd-addr"), RANGE_PATH, RANGE)
        for flag, page, text in (("admin-addr", "/commands/ruok", b"ruok"), ("metrics-addr", "/metrics", b"# TYPE")):
            with urllib.request.urlopen(f"http://{address_of(words, flag)}{page}", timeout=ANSWER_TIMEOUT_S) as answer:
                assert text in answer.read()
        assert server.stop() == 0


@runs("zkbridge copy", "zkbridge etcd-setup")
def test_a_tree_is_copied_to_etcd_and_served_from_there(lowest, etcd, tmp_path):
    with Bridge(tmp_path / "first") as first:
        with connected(first.address) as client:
            client.create("/a", b"one")
        assert first.stop() == 0
    lowest.run("zkbridge", "copy", "--from", first.folder / "data", "--to", etcd.address)
    setup = ["--etcd-endpoints", etcd.address, "--bridge-user", "alice", "--bridge-password", "secret"]
    assert "alice" in lowest.run("zkbridge", "etcd-setup", *setup)
    second = Bridge(tmp_path / "second")
    second.child.command = [*second.program(), "--client-addr", second.address, "--etcd-endpoints", etcd.address]
    with second, connected(second.address) as client:
        assert client.get("/a")[0] == b"one"


@runs("etcdcore serve")
@pytest.mark.parametrize("group", GROUPS, ids=lambda group: group.name)
def test_etcdcore_serves_with_every_flag(servers_on_lowest, group, tmp_path):
    serve_once(group, tmp_path)


@runs("etcdcore snapshot save", "etcdcore snapshot status", "etcdcore snapshot restore")
def test_a_snapshot_is_saved_checked_and_restored(lowest, etcd, tmp_path):
    call(etcd.address, PUT_PATH, PUT)
    file = tmp_path / "snapshot.db"
    lowest.run("etcdcore", "snapshot", "save", file, "--endpoints", etcd.address)
    assert '"revision":2' in lowest.run("etcdcore", "snapshot", "status", file, "--write-out", "json")
    restored = OurEtcd(tmp_path / "restored")
    cluster = ["--initial-cluster", f"default={restored.peer_url}", "--initial-advertise-peer-urls", restored.peer_url]
    lowest.run("etcdcore", "snapshot", "restore", file, "--data-dir", restored.data_dir, *cluster)
    with restored:
        assert b"\x2a\x01v" in call(restored.address, RANGE_PATH, RANGE)


@runs("etcdcore gateway start", "etcdcore grpc-proxy start")
@pytest.mark.parametrize("subcommand", ["gateway", "grpc-proxy"])
def test_a_proxy_forwards_a_write(lowest, etcd, subcommand, tmp_path):
    address = f"127.0.0.1:{free_port()}"
    command = [str(lowest.directory / "bin" / "etcdcore"), subcommand, "start", "--listen-addr", address]
    proxy = ChildProcess([*command, "--endpoints", etcd.address], tmp_path / "proxy.log")
    proxy.spawn()
    try:
        wait_until(lambda: address in proxy.log_text() or not proxy.is_running(), 120.0, "the proxy listens")
        assert proxy.is_running(), proxy.log_tail()
        call(address, PUT_PATH, PUT)
        assert b"\x2a\x01v" in call(etcd.address, RANGE_PATH, RANGE)
    finally:
        proxy.kill()


def test_the_unit_tests_of_the_code_that_calls_a_dependency_pass(tmp_path):
    environment = install_lowest(tmp_path / "venv", *SUITE_TOOLS)
    variables = {name: value for name, value in os.environ.items() if not name.startswith(("PYTEST_", "ZKBRIDGE_"))}
    command = [environment.python, "-m", "pytest", "-q", "-p", "no:cacheprovider", f"--basetemp={tmp_path / 'tests'}"]
    done = subprocess.run([*command, *SUITES], cwd=ROOT, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-8000:] + done.stderr[-2000:]
