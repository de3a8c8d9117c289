"""Tests etcdctl's `endpoint`, `alarm`, `defrag`, `snapshot save`, `member`, `move-leader`, `downgrade` and `check`."""

from __future__ import annotations

import re

import pytest

from integration.etcd.etcdctl.transcript import FORMATS, Session, check_same, play_text
from integration.peers.etcd import Etcdctl, EtcdServer

ENDPOINTS = """
put a 1
put a 2
* endpoint health
endpoint health --cluster
* endpoint status
endpoint status --cluster
* endpoint hashkv
endpoint hashkv --rev=2 -w json
endpoint hashkv --rev=100
endpoint hashkv --cluster
--endpoints 127.0.0.1:1 --command-timeout=1s --dial-timeout=1s endpoint health
* alarm list
* alarm disarm
* defrag
defrag --cluster
version
compaction 3
endpoint hashkv --rev=1
"""

DOWNGRADES = """
downgrade validate 3.5
downgrade validate 3.6
downgrade validate 3.4
downgrade validate 3.7
downgrade validate x
downgrade validate
downgrade validate 3.5.1
downgrade cancel
downgrade enable 3.4
downgrade enable
"""


def test_endpoint_alarm_and_defrag_print_the_same(servers: list[EtcdServer]) -> None:
    check_same(servers, play_text(ENDPOINTS))


def test_downgrade_prints_the_same(servers: list[EtcdServer]) -> None:
    check_same(servers, play_text(DOWNGRADES))


def test_member_commands_print_the_same(servers: list[EtcdServer]) -> None:

    def play(session: Session) -> None:
        session.run("* member list")
        session.run("member list", remember="member", pattern="([0-9a-f]+), started")
        session.run("member list --consistency=s")
        session.run("* move-leader {member}")
        session.run("move-leader 1234")
        session.run("move-leader x")
        session.run("member promote {member}")
        session.run("member promote 1234")
        session.run("member update 1234 --peer-urls=http://127.0.0.1:1")
        session.run("member update {member}")
        session.run("member remove 1234")
        session.run("member remove x")
        session.run("member add again --peer-urls={peer}")
        session.run("member add bad --peer-urls=nonsense")
        session.run("member add")
        session.run("member update {member} --peer-urls={peer}")

    def play_with_peer(session: Session) -> None:
        session.names["peer"] = session.server.peer_url
        play(session)

    check_same(servers, play_with_peer)


def test_snapshot_save_writes_a_complete_file(servers: list[EtcdServer]) -> None:
    """Restoring a saved snapshot is tested in integration/etcd/snapshot."""

    def play(session: Session) -> None:
        for number in range(20):
            session.run(f"put k{number} {'x' * 1000}")
        session.run("snapshot save {folder}/saved")
        session.run("snapshot save")
        saved = session.server.folder / "saved"
        session.note("size of the snapshot, modulo a sector", 0, str(saved.stat().st_size % 512))
        assert not saved.with_name("saved.part").exists()

    check_same(servers, play)


@pytest.mark.parametrize("name", FORMATS)
def test_errors_are_the_same_in_each_output_format(servers: list[EtcdServer], name: str) -> None:
    commands = (
        "put a 1 --lease=123",
        "get a --rev=100",
        "lease revoke 123",
        "compaction 100",
        "user get x",
        "role get x",
    )
    check_same(servers, play_text("\n".join(f"{command} -w {name}" for command in commands)))


def test_an_alarm_stops_puts_until_it_is_disarmed(servers: list[EtcdServer]) -> None:
    """The servers get a small quota, so that a few puts raise the NOSPACE alarm."""
    for server in servers:
        server.stop()
        server.child.command += ["--quota-backend-bytes", "200000"]
        server.start()

    def play(session: Session) -> None:
        etcdctl = Etcdctl.of(session.server)
        value = "x" * 20_000
        for _ in range(100):
            answer = etcdctl.run("put", "filler", value)
            if answer.status != 0:
                break
        session.note("put until it is refused", answer.status, answer.output, answer.errors)
        session.run("* alarm list")
        session.run("put b 1")
        session.run("lease grant 600")
        session.run("get filler --count-only -w fields")
        session.run("endpoint health")
        session.run("del filler")
        revision = re.search(r'"revision":(\d+)', session.run("get filler -w json").output)
        assert revision is not None
        etcdctl("compaction", revision[1], "--physical")
        session.run("defrag")
        session.run("* alarm disarm")
        session.run("alarm list")
        session.run("put b 1")

    def play_without_revisions(session: Session) -> None:
        play(session)
        for number, line in enumerate(session.lines):
            # The number of puts that fit depends on the file layout, and so do the later revisions.
            output = re.sub(r'("[Rr]evision" ?: ?)\d+', r"\1<revision>", line.output)
            session.lines[number] = type(line)(line.command, line.status, output, line.errors)

    check_same(servers, play_without_revisions)


def test_check_perf_runs_to_its_end_without_a_failed_request(our_etcd: EtcdServer) -> None:
    """Runs `etcdctl check perf` with its small load for a minute. Speed is checked only by `etcd_run --check-perf`."""
    verdicts = Etcdctl.of(our_etcd).check_perf("s")
    # etcdctl reports failed requests before the throughput.
    assert re.match(r"(PASS|FAIL): Throughput ", verdicts[0]), verdicts


def test_check_datascale_reads_the_memory_from_the_metrics(etcd: EtcdServer) -> None:
    """The command writes 10,000 keys of 1 KiB, reports the server's memory growth, and deletes the keys."""
    etcdctl = Etcdctl.of(etcd)
    answer = etcdctl.run("check", "datascale", "--load=s", "--auto-compact", "--auto-defrag", timeout_s=120)
    assert answer.status == 0 and "PASS: Approximate system memory used" in answer.output, answer.output + answer.errors
    assert '"Count" : 0' in etcdctl("get", "/etcdctl-check-datascale/", "--prefix", "-w", "fields")
