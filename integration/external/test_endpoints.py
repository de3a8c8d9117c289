"""Tests how the server and the other commands report unusable etcd endpoints, with and without a usable endpoint."""

from __future__ import annotations

import json
import signal
import socket
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from kazoo.exceptions import BadVersionError

from integration.external.balancer import Balancer
from integration.external.test_bridges import LIMIT_S, connect
from integration.peers.build import our_python
from integration.peers.etcd import Certificates, Etcdctl, EtcdServer, MinimumEtcd, OldEtcd, OurEtcd, RealEtcd
from integration.peers.external import ExternalBridge, start_etcd
from integration.peers.process import ChildProcess, ask_four_letters, free_port
from tests.certificates import Authority
from tests.waiting import wait_until


def bridge_at(folder: Path, endpoints: Sequence[str], *flags: str) -> ExternalBridge:
    return ExternalBridge(folder / "bridge", etcd=[], flags=("--etcd-endpoints", ",".join(endpoints), *flags))


def zkbridge(*words: str) -> subprocess.CompletedProcess[str]:
    command = [*our_python(), "-m", "zkbridge", *words]
    return subprocess.run(command, capture_output=True, text=True, timeout=2 * LIMIT_S, check=False)


def set_up(endpoints: Sequence[str], *flags: str) -> subprocess.CompletedProcess[str]:
    return zkbridge("etcd-setup", "--etcd-endpoints", ",".join(endpoints), "--bridge-password", "secret", *flags)


def wait_logged(bridge: ExternalBridge, *parts: str) -> None:
    def is_logged() -> bool:
        return any(all(part in line for part in parts) for line in bridge.child.log_text().splitlines())

    wait_until(is_logged, LIMIT_S, f"one line of the log has {parts}")


def wait_listening(port: int) -> None:
    def is_listening() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    wait_until(is_listening, LIMIT_S, f"port {port} is open")


@contextmanager
def spawned(child: ChildProcess) -> Iterator[None]:
    child.spawn()
    try:
        yield
    except AssertionError:
        print(child.log_tail())
        raise
    finally:
        child.kill()


def check_refused(bridge: ExternalBridge, *parts: str) -> None:
    with spawned(bridge.child):
        wait_until(lambda: not bridge.child.is_running(), LIMIT_S, "the bridge ends")
        assert bridge.child.exit_status() == 1
        wait_logged(bridge, "server_failed", *parts)


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealEtcd]:
    with RealEtcd(tmp_path_factory.mktemp("etcd")) as started:
        yield started


@pytest.fixture(scope="module")
def old(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OldEtcd]:
    with OldEtcd(tmp_path_factory.mktemp("old")) as started:
        yield started


@pytest.fixture(scope="module")
def bad(tmp_path_factory: pytest.TempPathFactory, etcd: RealEtcd, old: OldEtcd) -> Iterator[dict[str, str]]:
    """Yields unusable etcd endpoints, each with the cause that zkbridge must report for that endpoint."""
    folder = tmp_path_factory.mktemp("bad")
    authority = Authority(folder / "certificates")
    pair = authority.issue("server")
    files = Certificates(Path(authority.ca_file), Path(pair.cert_file), Path(pair.key_file))
    with ExitStack() as stack:
        silent = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        secure = stack.enter_context(RealEtcd(folder / "secure", certificates=files))
        leaderless, other = start_etcd(folder / "pair", 2)
        stack.callback(leaderless.kill)
        other.kill()
        ctl = Etcdctl.of(leaderless)
        wait_until(lambda: "no leader" in ctl.run("endpoint", "status").output, LIMIT_S, "it has no leader")
        yield {
            f"127.0.0.1:{silent.getsockname()[1]}": "timeout",
            f"127.0.0.1:{free_port()}": "connection refused",
            "etcd..invalid:2379": "the name does not resolve",  # The resolver rejects it without a query.
            secure.client_url: "certificate is not accepted",
            f"http://{secure.address}": "requires TLS",
            f"https://{etcd.address}": "TLS handshake",
            etcd.peer_url: "not etcd's client port",
            leaderless.client_url: "no leader",
            old.client_url: "is too old",
        }


@pytest.mark.parametrize("is_good_first", [False, True])
def test_a_bridge_serves_beside_bad_endpoints_and_logs_the_cause_of_each(
    tmp_path: Path, etcd: RealEtcd, bad: dict[str, str], is_good_first: bool
) -> None:
    endpoints = [etcd.client_url, *bad] if is_good_first else [*bad, etcd.client_url]
    with bridge_at(tmp_path, endpoints) as bridge:
        client = connect(bridge)
        assert client.create("/a", sequence=True)
        client.stop()
        for endpoint, cause in bad.items():
            wait_logged(bridge, "etcd_endpoint_unusable", endpoint, cause)
        assert "quorum" not in bridge.child.log_text()


def test_the_commands_work_beside_bad_endpoints(tmp_path: Path, etcd: RealEtcd, bad: dict[str, str]) -> None:
    endpoints = [*bad, etcd.client_url]
    done = set_up(endpoints, "--etcd-user", "root", "--etcd-password", "root")
    assert done.returncode == 0 and "user zkbridge created" in done.stdout and "connection refused" in done.stderr, done
    with bridge_at(tmp_path, [etcd.address], "--prefix", "/copied/") as bridge:
        assert bridge.stop() == 0
    done = zkbridge("copy", "--from", ",".join(endpoints), "--from-prefix", "/copied/", "--to", str(tmp_path / "data"))
    assert done.returncode == 0, done


def test_a_bridge_without_a_usable_endpoint_waits_names_the_causes_and_can_be_stopped(
    tmp_path: Path, bad: dict[str, str]
) -> None:
    bridge = bridge_at(tmp_path, list(bad))
    with spawned(bridge.child):
        wait_logged(bridge, "store_unreachable", *bad, *bad.values())
        assert "quorum" not in bridge.child.log_text()
        assert bridge.stop() == 0


def test_an_old_etcd_is_refused_by_the_bridge_and_the_commands(tmp_path: Path, old: OldEtcd) -> None:
    version = json.loads(Etcdctl.of(old)("endpoint", "status", "-w", "json"))[0]["Status"]["version"]
    parts = (old.address, f"etcd {version} is too old", "the minimum is 3.", "lose events")
    check_refused(bridge_at(tmp_path, [old.address]), *parts)
    for done in (set_up([old.address]), zkbridge("copy", "--from", old.address, "--to", str(tmp_path / "data"))):
        assert done.returncode == 1 and all(part in done.stderr for part in parts), done
    assert Etcdctl.of(old)("get", "", "--from-key") == ""


def test_on_the_minimum_version_two_bridges_warn_and_stay_in_step(tmp_path: Path) -> None:
    with ExitStack() as stack:
        etcd = stack.enter_context(MinimumEtcd(tmp_path / "etcd"))
        ctl = Etcdctl.of(etcd)
        bridges = [stack.enter_context(bridge_at(tmp_path / name, [etcd.address])) for name in ("one", "two")]
        one, two, owner = connect(bridges[0]), connect(bridges[1]), connect(bridges[0])
        for client in (one, two, owner):
            stack.callback(client.stop)
        one.create("/a")
        owner.create("/a/ephemeral", ephemeral=True)
        racing = [client.create_async("/a/s", sequence=True) for _ in range(20) for client in (one, two)]
        assert len({result.get(LIMIT_S) for result in racing}) == 40
        ctl("lease", "revoke", f"{owner.client_id[0]:x}")
        one.set("/a", b"one", version=0)
        ctl("compact", str(json.loads(ctl("put", "foreign", "write", "-w", "json"))["header"]["revision"]))
        with pytest.raises(BadVersionError):
            two.set("/a", b"two", version=0)
        for bridge, client in zip(bridges, (one, two), strict=True):
            client.sync("/a")
            assert client.get("/a")[0] == b"one" and len(client.get_children("/a")) == 40
            wait_logged(bridge, "etcd_version_doubtful", "older than the recommended 3.5.22")
            assert "replica_out_of_step" not in bridge.child.log_text()


def test_an_old_etcd_that_replaces_a_supported_one_is_not_used(tmp_path: Path, etcd: RealEtcd, old: OldEtcd) -> None:
    with Balancer(etcd.client_port) as balancer, bridge_at(tmp_path, [balancer.address]) as bridge:
        for port, line in ((old.client_port, "is too old"), (etcd.client_port, "etcd_connected")):
            count = bridge.child.log_text().count(line)
            balancer.ports = (port,)
            balancer.disconnect()
            wait_until(lambda: bridge.child.log_text().count(line) > count, LIMIT_S, line)  # noqa: B023
        client = connect(bridge)
        assert client.retry(client.create, "/a", sequence=True)
        client.stop()
    assert Etcdctl.of(old)("get", "", "--from-key") == ""


@pytest.mark.parametrize("fault", ["partitioned", "silent"])
def test_behind_one_address_a_bridge_leaves_a_bad_member(tmp_path: Path, fault: str) -> None:
    with ExitStack() as stack:
        peers = [stack.enter_context(Balancer(free_port())) for _ in range(3)]
        cluster = ",".join(f"m{number}=http://{peer.address}" for number, peer in enumerate(peers))
        members: list[EtcdServer] = []
        for number, peer in enumerate(peers):
            flags = ("--initial-advertise-peer-urls", f"http://{peer.address}")
            name = f"m{number}"
            members.append(
                RealEtcd(tmp_path / name, flags, name=name, peer_port=peer.ports[0], initial_cluster=cluster)
            )
            stack.enter_context(spawned(members[-1].child))
        for member in members:
            member.wait_serving()
        victim, healthy = members[0], members[1]
        service = stack.enter_context(Balancer(victim.client_port))
        bridge = stack.enter_context(bridge_at(tmp_path, [service.address]))
        client = connect(bridge)
        client.create("/a", b"before")
        service.ports = (healthy.client_port, victim.client_port)  # The next connection goes to the victim again.
        if fault == "silent":
            victim.child.process.send_signal(signal.SIGSTOP)
        else:
            status = json.loads(Etcdctl.of(victim)("endpoint", "status", "-w", "json"))[0]["Status"]
            for peer in peers:
                peer.blocked = b"" if peer is peers[0] else b"X-Server-From: %x" % status["header"]["member_id"]
        wait_until(lambda: bridge.child.log_text().count("etcd_connected") > 1, LIMIT_S, "it has reconnected")
        client.retry(client.set, "/a", b"after")
        Etcdctl.of(healthy)("put", "foreign", "write")
        client.retry(client.sync, "/a")
        assert client.get("/a")[0] == b"after"
        client.stop()


def test_behind_etcds_grpc_proxy_a_bridge_refuses_to_start_and_a_command_works(tmp_path: Path, etcd: RealEtcd) -> None:
    with proxied(tmp_path, etcd, RealEtcd, "grpc-proxy") as address:
        check_refused(bridge_at(tmp_path, [address]), address, "progress requests", "grpc-proxy")
        assert set_up([address], "--bridge-user", "proxied").returncode == 0


@pytest.mark.parametrize(("kind", "word"), [(OurEtcd, "grpc-proxy"), (OurEtcd, "gateway"), (RealEtcd, "gateway")])
def test_behind_the_other_proxies_sync_works_after_a_foreign_write(
    tmp_path: Path, etcd: RealEtcd, kind: type[EtcdServer], word: str
) -> None:
    with proxied(tmp_path, etcd, kind, word) as address, bridge_at(tmp_path, [address]) as bridge:
        client = connect(bridge)
        for _ in range(2):
            written = json.loads(Etcdctl.of(etcd)("put", "foreign", "write", "-w", "json"))["header"]["revision"]
            assert client.sync("/") == "/"
            assert f"Zxid: {written:#x}" in ask_four_letters(bridge.port, "srvr")
            client.create("/a", sequence=True)
        client.stop()


@contextmanager
def proxied(folder: Path, etcd: EtcdServer, kind: type[EtcdServer], word: str) -> Iterator[str]:
    port = free_port()
    program = [part for part in kind(folder / "unused").program() if part != "serve"]
    command = [*program, word, "start", "--endpoints", etcd.address, "--listen-addr", f"127.0.0.1:{port}"]
    if word == "grpc-proxy":
        command += ["--data-dir", str(folder / "proxy"), "--advertise-client-url", f"127.0.0.1:{port}"]
    with spawned(ChildProcess(command, folder / "proxy.log")):
        wait_listening(port)
        yield f"127.0.0.1:{port}"
