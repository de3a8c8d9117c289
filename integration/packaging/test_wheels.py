"""Tests that the pure-Python wheel and the mypyc-compiled wheel build, install, import and serve.

Each wheel is installed with only its declared dependencies. The compiled wheel must contain compiled modules.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import urllib.request
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import grpc
import psutil
import pytest

from etcdcore.config.flags.table import FLAGS, WORKS
from integration.packaging.compiled_modules import compiled_by_configuration, unit_suites
from integration.packaging.flag_groups import (
    ANSWER_TIMEOUT_S,
    GROUPS,
    RANGE_PATH,
    SASL,
    FlagFiles,
    FlagGroup,
    address_of,
    bridge_flags,
    serve_once,
)
from integration.packaging.installed import IMPORT_ALL, Environment
from integration.peers.build import build_name
from integration.peers.kafka import KafkaBroker, KafkaCommands
from integration.peers.kazoo_session import connected
from integration.peers.process import ask_four_letters
from integration.peers.requirements import refuse
from integration.peers.servers import Bridge
from tests.waiting import wait_until
from zkbridge.config.table.flags import FLAGS as BRIDGE_FLAGS
from zkbridge.packaging import run_environment, wheels
from zkbridge.packaging.wheels import PACKAGES, ROOT, BuildKind

# These tests share one file so that one worker builds the wheels once. A busy machine compiles for minutes.
pytestmark = pytest.mark.timeout(3600)

# Tests that exercise only compiled modules, in addition to the suites of the compiled packages.
SUITES = (
    "tests/unit/etcdcore/storage/test_engines.py",
    "tests/unit/etcdcore/storage/test_segments.py",
    "tests/unit/etcdcore/storage/test_wal.py",
    "tests/unit/etcdcore/storage/test_wal_records.py",
    "tests/unit/etcdcore/storage/test_wal_writer.py",
    "tests/property",
)


@dataclass(frozen=True)
class Installed:
    """A virtual environment with only one of our wheels and its dependencies."""

    kind: BuildKind
    directory: Path

    @property
    def python(self) -> Path:
        return self.directory / "bin" / "python"

    @property
    def packages(self) -> Path:
        return next(self.directory.glob("lib/python*/site-packages"))

    def module_files(self) -> dict[str, Path]:
        """Imports every module of both packages, and returns the file of each."""
        command = [str(self.python), "-P", "-c", IMPORT_ALL, ",".join(PACKAGES)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, done.stderr
        files: dict[str, str] = json.loads(done.stdout)
        return {name: Path(file) for name, file in files.items()}


def install(kind: BuildKind, directory: Path) -> Installed:
    """Installs a wheel the way `make run` does."""
    assert run_environment.prepare(directory, kind) is kind, wheels.log_path(kind).read_text(errors="replace")[-6000:]
    return Installed(kind, directory)


@pytest.fixture(scope="module")
def pure(tmp_path_factory: pytest.TempPathFactory) -> Installed:
    """A virtual environment with the pure-Python wheel."""
    return install(BuildKind.PURE, tmp_path_factory.mktemp("pure") / "venv")


@pytest.fixture(scope="module")
def compiled(tmp_path_factory: pytest.TempPathFactory) -> Installed:
    """A virtual environment with the mypyc-compiled wheel."""
    if not wheels.has_compiler():
        refuse("no C compiler or no Python headers (apt-get install gcc python3-dev, or `make peers` as root does it)")
    return install(BuildKind.COMPILED, tmp_path_factory.mktemp("compiled") / "venv")


def test_the_plain_wheel_imports_and_has_no_object_files_or_build_tools(pure: Installed) -> None:
    wheel = wheels.find_wheel(BuildKind.PURE)
    assert wheel is not None and wheel.name.endswith("-py3-none-any.whl")
    assert [name for name in zipfile.ZipFile(wheel).namelist() if name.endswith((".so", ".c", ".lib"))] == []
    assert [name for name in zipfile.ZipFile(wheel).namelist() if name.startswith("zkbridge/packaging/")] == []
    files = pure.module_files()
    assert {"zkbridge.tree.replica", "etcdcore.raft.machine", "zkbridge.server.app"} <= files.keys()
    assert all(file.is_relative_to(pure.directory) and file.suffix == ".py" for file in files.values())


def test_the_compiled_wheel_compiles_exactly_the_listed_modules(compiled: Installed) -> None:
    files = compiled.module_files()
    assert all(file.is_relative_to(compiled.directory) for file in files.values())
    assert files["zkbridge.tree.replica"].suffix == ".so"
    assert {name for name, file in files.items() if file.suffix == ".so"} == compiled_by_configuration()


def test_the_compiled_wheel_has_none_of_cpythons_debugging_checks(compiled: Installed) -> None:
    """Setuptools drops -DNDEBUG when it is given CFLAGS."""
    (unit,) = compiled.directory.glob("lib/*/site-packages/*__mypyc.*.so")
    assert b"__assert_fail" not in unit.read_bytes()


def test_both_wheels_hold_the_same_modules(pure: Installed, compiled: Installed) -> None:
    assert pure.module_files().keys() == compiled.module_files().keys()


def test_a_build_leaves_no_object_file_among_the_sources(pure: Installed, compiled: Installed) -> None:
    assert [path for package in PACKAGES for path in (ROOT / package).rglob("*.so")] == []
    assert list(ROOT.glob("*.so")) == []


def test_the_command_in_the_plain_builds_log_installs_the_compiled_build(
    compiled: Installed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The `compiled` fixture has put the compiled wheel into the cache, so the command needs no compiler run."""
    environment = Environment(install(BuildKind.PURE, tmp_path / "venv").directory)
    monkeypatch.setenv("ZKBRIDGE_TEST_PYTHON", str(environment.python))
    monkeypatch.delenv("PYTHONPATH", raising=False)
    with Bridge(tmp_path / "server") as server:
        hint = json.loads(server.child.log_text().splitlines()[1])["hint"]
        assert server.stop() == 0
        plain_version = environment.version()
        subprocess.run(hint.split("`")[1], shell=True, cwd=ROOT, check=True)
        assert environment.version() == f"{plain_version}+compiled"
        assert environment.run("zkbridge", "--version") == f"zkbridge, version {plain_version} (compiled build)\n"
        server.start()
        assert f"-zkbridge-{plain_version}, built on" in ask_four_letters(server.port, "srvr")


@pytest.fixture(params=list(BuildKind), ids=lambda kind: str(kind.value))
def installed(request: pytest.FixtureRequest) -> Installed:
    """Runs a test once with the pure-Python wheel and once with the compiled wheel."""
    found: Installed = request.getfixturevalue(request.param.value)
    return found


@pytest.fixture
def bridge(installed: Installed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Bridge]:
    """A server of the installed build."""
    monkeypatch.setenv("ZKBRIDGE_TEST_PYTHON", str(installed.python))
    with Bridge(tmp_path / "server") as started:
        yield started


def test_an_installed_build_serves_a_session_over_a_restart(installed: Installed, bridge: Bridge) -> None:
    with connected(bridge.address, timeout=20.0) as client:
        seen: list[str] = []
        client.create("/a", b"one", ephemeral=False)
        client.get("/a", watch=lambda event: seen.append(event.path))
        client.create("/a/e", b"mine", ephemeral=True)
        transaction = client.transaction()
        transaction.set_data("/a", b"two")
        transaction.create("/a/s-", b"", sequence=True)
        assert len(transaction.commit()) == 2
        wait_until(lambda: seen == ["/a"], 60.0, "the watch fires, once")
        session = client.client_id
        mapped = {Path(region.path).name for region in psutil.Process(bridge.child.pid).memory_maps()}
        is_compiled = installed.kind is BuildKind.COMPILED
        assert any("__mypyc" in name for name in mapped) is is_compiled
        assert build_name() == ("compiled" if is_compiled else "pure Python")
        assert bridge.stop() == 0
        bridge.start()
        assert client.retry(client.get, "/a")[0] == b"two"
        assert sorted(client.get_children("/a")) == ["e", "s-0000000001"]
        assert client.client_id == session
    assert bridge.stop() == 0


def test_an_installed_build_serves_kafka_and_reports_its_kind(
    installed: Installed, bridge: Bridge, tmp_path: Path
) -> None:
    broker = KafkaBroker(tmp_path / "broker", 1, f"{bridge.address}/kafka")
    commands = KafkaCommands(tmp_path / "commands")
    try:
        broker.start()
        commands.topics(broker.address, "--create", "--topic", "first")
        assert commands.produce(broker.address, "first", 10).count("producer_send_success") == 10
        assert commands.consume(broker.address, "first", 10) == [str(number) for number in range(10)]
    finally:
        broker.child.kill()
    is_compiled = installed.kind is BuildKind.COMPILED
    name = "compiled" if is_compiled else "plain Python"
    version = subprocess.run([installed.directory / "bin" / "zkbridge", "--version"], capture_output=True, text=True)
    assert name in version.stdout
    first_line, second_line = bridge.child.log_text().splitlines()[:2]
    assert json.loads(first_line)["build"] == name
    assert ("make wheels" in second_line) is not is_compiled, "only the plain build logs how to compile"
    assert f"\nzk_zkbridge_compiled\t{int(is_compiled)}\n" in ask_four_letters(bridge.port, "mntr")


@pytest.mark.parametrize("group", GROUPS, ids=lambda group: str(group.name))
def test_the_compiled_server_serves_with_every_flag(
    group: FlagGroup, compiled: Installed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ZKBRIDGE_TEST_PYTHON", str(compiled.python))
    serve_once(group, tmp_path)


def test_every_flag_that_does_something_is_in_a_group(tmp_path: Path) -> None:
    flag_files = FlagFiles(tmp_path)
    given = {word.removeprefix("--").partition("=")[0] for group in GROUPS for word in group.words(flag_files)}
    named = {"name", "data-dir", "listen-client-urls", "advertise-client-urls", "listen-peer-urls"}
    named |= {"initial-advertise-peer-urls", "initial-cluster", "cert-file", "key-file", "client-cert-auth"}
    named |= {"trusted-ca-file"}
    # Only for a directory that has lost the other members; integration/etcd/cluster/test_growth.py runs it.
    named.add("force-new-cluster")
    working = {flag.name for flag in FLAGS.values() if flag.effect == WORKS and not flag.renamed}
    # The discovery code is not compiled; integration/etcd/lifecycle/test_discovery.py runs it.
    given |= {name for name in working if name.startswith("discovery-")}
    assert working - named - given == set(), "put them into a group of flag_groups.py"


def test_every_flag_of_the_bridge_is_covered(tmp_path: Path) -> None:
    """This test starts no server, so it reports an untested flag without waiting for the wheel to compile."""
    words = bridge_flags(FlagFiles(tmp_path))
    given = {word.removeprefix("--").partition("=")[0] for word in words}
    # The two peer flags exclude others in the list. The groups of etcdcore's flags cover them.
    named = {"data-dir", "client-addr", "config", "peer-auto-tls", "peer-cert-allowed-hostname"}
    # integration/external covers the flags of the external mode.
    external = {flag.name for flag in BRIDGE_FLAGS if flag.name.startswith("etcd-") and flag.name != "etcd-addr"}
    assert {flag.name for flag in BRIDGE_FLAGS} - external - given == named, "put them into flag_groups.bridge_flags"


def test_the_compiled_bridge_serves_with_every_flag(
    compiled: Installed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ZKBRIDGE_TEST_PYTHON", str(compiled.python))
    words = bridge_flags(FlagFiles(tmp_path))
    server = Bridge(tmp_path / "server")
    server.child.command += words
    with server:
        with connected(server.address, timeout=20.0, sasl_options=SASL) as client:
            client.create("/a", b"one")
            client.create("/a/e", b"mine", ephemeral=True)
            assert client.get("/a")[0] == b"one" and client.get_children("/a") == ["e"]
            with grpc.insecure_channel(address_of(words, "etcd-addr")) as channel:
                assert channel.unary_unary(RANGE_PATH)(b"\x0a\x01\x00\x12\x01\x00", timeout=ANSWER_TIMEOUT_S)
            for flag, page in (("admin-addr", "/commands/ruok"), ("metrics-addr", "/metrics")):
                url = f"http://{address_of(words, flag)}{page}"
                with urllib.request.urlopen(url, timeout=ANSWER_TIMEOUT_S) as answer:
                    assert answer.status == 200
        assert server.stop() == 0


def test_the_unit_tests_of_compiled_packages_pass_on_the_compiled_build(compiled: Installed, tmp_path: Path) -> None:
    shutil.copytree(ROOT / "tests", tmp_path / "tests", ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    # The generators' tests expect the schemas beside the packages.
    shutil.copytree(ROOT / "proto", compiled.packages / "proto", dirs_exist_ok=True)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment["PYTHONPATH"] = str(compiled.packages)
    suites = [*unit_suites(), *SUITES]
    python = [sys.executable, "-P"]
    where = "import zkbridge.tree.replica as m, etcdcore.raft.machine as n; print(m.__file__, n.__file__)"
    shown = subprocess.run(
        [*python, "-c", where], env=environment, cwd=tmp_path, capture_output=True, text=True, check=True
    )
    assert all(Path(file).suffix == ".so" for file in shown.stdout.split())
    done = subprocess.run(
        [*python, "-m", "pytest", "-q", "-p", "no:xdist", "-p", "no:cacheprovider", *suites],
        env=environment,
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-8000:] + done.stderr[-2000:]


def test_a_failed_compilation_installs_the_plain_build(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(wheels, "WHEELS", tmp_path / "wheels")
    monkeypatch.setenv("CC", "false")
    venv = tmp_path / "venv"
    assert run_environment.prepare(venv, BuildKind.COMPILED) is BuildKind.PURE
    log_text = capsys.readouterr().out
    assert "compiling failed" in log_text and str(wheels.log_path(BuildKind.COMPILED)) in log_text
    assert Installed(BuildKind.PURE, venv).module_files()["zkbridge.tree.replica"].suffix == ".py"
    # The next start does not compile the same sources again, and reports why it uses the plain build.
    assert run_environment.prepare(venv, BuildKind.COMPILED) is BuildKind.PURE
    assert "did not compile" in capsys.readouterr().out


def test_without_a_compiler_the_plain_build_is_chosen_and_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    # No apt-get on this path either, so nothing is installed.
    monkeypatch.setenv("PATH", str(tmp_path))
    assert run_environment.choose_kind(is_pure_wanted=False) is BuildKind.PURE
    assert capsys.readouterr().out.count("\n") == 1
