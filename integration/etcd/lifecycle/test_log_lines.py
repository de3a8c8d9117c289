"""Checks that etcdcore logs the events and fields that tools expect in etcd's log. The real etcd is the reference."""

import json
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import pytest

from etcdcore.config.flags.table import FLAGS
from integration.etcd.lifecycle.test_config_files import READY, START_S
from integration.peers import golang
from integration.peers.build import our_python
from integration.peers.etcd import Etcdctl, EtcdServer, OurEtcd, RealEtcd
from integration.peers.process import ChildProcess, free_port
from tests.waiting import wait_until

STARTING = "starting an etcd server"
# Fields that differ between any two servers on one machine, or that describe the Go build.
OWN_VALUES = {
    "git-sha", "go-version", "data-dir", "member-dir", "initial-advertise-peer-urls", "listen-peer-urls",
    "advertise-client-urls", "listen-client-urls", "initial-cluster",
}  # fmt: skip
EXTRA = (
    "--max-wals=7", "--snapshot-catchup-entries=77", "--feature-gates=InitialCorruptCheck=true", "--cors=http://a:80",
    "--host-whitelist=b,a", "--auto-compaction-retention=90m", "--heartbeat-interval=50",
    "--election-timeout=1500", "--v2-deprecation=write-only-skip-check",
    "--corrupt-check-time=1m30s", "--max-learners=2", "--bootstrap-defrag-threshold-megabytes=100",
    "--snapshot-count=99",
)  # fmt: skip


def _lines(server: EtcdServer) -> list[dict[str, object]]:
    return [json.loads(line) for line in server.child.log_text().splitlines() if line.startswith("{")]


def _startup_log(kind: type[EtcdServer], folder: Path, flags: Sequence[str]) -> list[dict[str, object]]:
    """Starts a server and returns what it logs until it is ready or exits."""
    server = kind(folder / kind.kind, flags, name="m1")
    try:
        server.child.spawn()
        wait_until(partial(_has_started_or_exited, server), START_S, f"{kind.kind} starts or ends")
        return _lines(server)
    finally:
        server.kill()


def _has_started_or_exited(server: EtcdServer) -> bool:
    return READY in server.child.log_text() or not server.child.is_running()


def _only(lines: list[dict[str, object]], message: str) -> dict[str, object]:
    found = [line for line in lines if line["msg"] == message]
    assert len(found) == 1, f"{len(found)} lines {message!r}"
    return found[0]


def _through_deprecated(line: dict[str, object]) -> str:
    """Returns a message up to the word "deprecated", without the advice that follows."""
    return "".join(str(line["msg"]).partition("deprecated")[:2])


@pytest.mark.parametrize("flags", [(), EXTRA], ids=["defaults", "settings"])
def test_the_starting_line_has_every_setting_under_etcds_name(flags: tuple[str, ...], tmp_path: Path) -> None:
    theirs, ours = (_startup_log(kind, tmp_path, flags) for kind in (RealEtcd, OurEtcd))
    real, found = _only(theirs, STARTING), _only(ours, STARTING)
    for key in ("ts", "caller"):
        del real[key], found[key]
    assert list(found) == list(real), "the same names in the same order"
    for key in real.keys() - OWN_VALUES:
        assert found[key] == real[key], key
    if flags:
        message = "Skipping defragmentation"
        skipped = _only(ours, message)
        assert list(skipped) == list(_only(theirs, message))
        assert skipped["experimental-bootstrap-defrag-threshold-bytes"] == 100 << 20


def test_each_flag_that_etcd_deprecates_gets_a_warning_with_the_same_beginning(tmp_path: Path) -> None:
    """etcdcore may also warn about flags that etcd accepts silently."""
    flags = ["--max-snapshots=5", "--v2-deprecation=gone"]
    for flag in FLAGS.values():
        if flag.renamed and "lease-checkpoint" not in flag.name:
            flags.append(f"--{flag.name}={flag.default}")
    theirs, ours = (_startup_log(kind, tmp_path, flags) for kind in (RealEtcd, OurEtcd))
    expected = {_through_deprecated(line) for line in theirs if "deprecated" in str(line["msg"])}
    assert len(expected) > 15
    warned = {_through_deprecated(line) for line in ours if line["level"] == "warn"}
    assert expected <= warned


@pytest.mark.parametrize("flag", ["listen-metrics-urls", "listen-client-http-urls"])
def test_an_https_url_without_certificates_is_refused_with_its_flag_named(flag: str, tmp_path: Path) -> None:
    for kind in (RealEtcd, OurEtcd):
        lines = _startup_log(kind, tmp_path, [f"--{flag}=https://127.0.0.1:1"])
        assert READY not in [line["msg"] for line in lines], kind
    assert f"--{flag} https://127.0.0.1:1 with the scheme https: --cert-file" in str(lines[-1]["error"])


def _wait_for(child: ChildProcess, message: str) -> dict[str, object]:
    """Returns the fields of the first event with this message."""
    needle = f'"msg":"{message}"'
    wait_until(lambda: needle in child.log_text(), START_S, f"{message!r} is logged")
    line = json.loads(next(line for line in child.log_text().splitlines() if needle in line))
    return {key: value for key, value in line.items() if key not in ("ts", "caller")}


def test_compactions_checkpoints_and_hash_checks_are_logged_as_by_etcd(tmp_path: Path) -> None:
    flags = ["--snapshot-count=3", "--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=200ms"]
    events = []
    for kind in (RealEtcd, OurEtcd):
        with kind(tmp_path / kind.kind, flags) as server:
            etcdctl = Etcdctl.of(server)
            for value in "abcd":
                etcdctl("put", "k", value)
            etcdctl("compact", "4")
            messages = ("finished scheduled compaction", "saved snapshot to disk", "finished compaction hash check")
            events.append([_wait_for(server.child, message) for message in messages])
    for real, found in zip(*events, strict=True):
        assert [(key, type(value)) for key, value in found.items()] == [(key, type(one)) for key, one in real.items()]
    real, found = events[0][0], events[1][0]
    assert (found["compact-revision"], found["hash"]) == (real["compact-revision"], real["hash"])


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("gateway", "ready to proxy client requests"),
        ("grpc-proxy", "listening for gRPC proxy client requests"),
        ("grpc-proxy", "started gRPC proxy"),
    ],
)
def test_a_proxy_serves_once_it_logs_etcds_event(command: str, message: str, our_etcd: OurEtcd, tmp_path: Path) -> None:
    address = f"127.0.0.1:{free_port()}"
    events = []
    for number, program in enumerate(([str(golang.install(golang.ETCD))], [*our_python(), "-m", "etcdcore"])):
        flags = [f"--listen-addr={address}", f"--endpoints={our_etcd.address}"]
        if command == "grpc-proxy":
            flags.append(f"--advertise-client-url={address}")  # etcd's proxy connects to it before it is ready.
        child = ChildProcess([*program, command, "start", *flags], tmp_path / f"{number}.log")
        child.spawn()
        try:
            events.append(_wait_for(child, message))
            assert "OK" in Etcdctl(address)("put", "k", "v")
        finally:
            child.kill()
    assert events[0] == events[1]
