"""Compares the command lines of the gateway and the gRPC proxy with etcd's."""

import re
import subprocess
from collections.abc import Sequence
from pathlib import Path

import psutil
import pytest

from integration.etcd.proxy.process import front
from integration.peers import golang
from integration.peers.build import our_python
from integration.peers.etcd import Etcdctl, OurEtcd
from integration.peers.process import ChildProcess, free_port
from tests.certificates import Authority
from tests.waiting import wait_until

LISTEN_S = 60
OURS = [*our_python(), "-m", "etcdcore"]
LEFT_OUT = {"insecure-skip-tls-verify", "experimental-leasing-prefix", "experimental-serializable-ordering"}
"""The flags of etcd's proxies that etcdcore does not implement, and rejects instead of ignoring.

For example, grpcio cannot skip TLS verification.
"""


def _commands() -> dict[str, list[str]]:
    return {"etcd": [str(golang.install(golang.ETCD))], "etcdcore": OURS}


def _listening(kind: str, port: int) -> list[str]:
    """Returns the flags that make the proxy listen on `port`.

    etcd's grpc-proxy connects to its own advertised address, so the flags set that address too.
    """
    names = ["listen-addr", "advertise-client-url"] if kind == "grpc-proxy" else ["listen-addr"]
    return [f"--{name}=127.0.0.1:{port}" for name in names]


def _run(words: Sequence[str], folder: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(words, cwd=folder, capture_output=True, text=True, timeout=LISTEN_S)


@pytest.mark.parametrize("kind", ["gateway", "grpc-proxy"])
def test_every_flag_of_etcds_proxies_is_known(kind: str, tmp_path: Path) -> None:
    helps = {name: _run([*words, kind, "start", "--help"], tmp_path).stdout for name, words in _commands().items()}
    known = {name: set(re.findall(r"^ +(?:-h, )?--([a-z0-9-]+)", text, re.MULTILINE)) for name, text in helps.items()}
    assert len(known["etcd"]) > 5
    assert known["etcd"] - known["etcdcore"] == (LEFT_OUT if kind == "grpc-proxy" else set())


@pytest.mark.parametrize("kind", ["gateway", "grpc-proxy"])
def test_flags_may_precede_the_subcommand(kind: str, our_etcd: OurEtcd, tmp_path: Path) -> None:
    for name, words in _commands().items():
        port = free_port()
        listen = [*_listening(kind, port), "--endpoints", our_etcd.address]
        child = ChildProcess([*words, kind, *listen, "start"], tmp_path / f"{name}.log")
        child.spawn()
        try:
            etcdctl = Etcdctl(f"127.0.0.1:{port}", "--dial-timeout=20s", "--command-timeout=20s")
            wait_until(lambda etcdctl=etcdctl: "OK" in etcdctl.run("put", "a", "b").output, LISTEN_S, name)
        finally:
            child.kill()


def test_a_boolean_flag_before_the_subcommand_consumes_the_subcommand(tmp_path: Path) -> None:
    for words in _commands().values():
        assert _run([*words, "gateway", "--insecure-discovery", "start"], tmp_path).returncode != 0


def test_the_proxys_client_certificate_must_have_no_common_name(tmp_path: Path) -> None:
    """Otherwise, with authentication enabled, every client of the proxy would act as the user of that name."""
    pair = Authority(tmp_path / "ca").issue("named", "root")
    for name, words in _commands().items():
        flags = [f"--cert={pair.cert_file}", f"--key={pair.key_file}", "--endpoints=https://127.0.0.1:1"]
        done = _run([*words, "grpc-proxy", "start", *_listening("grpc-proxy", free_port()), *flags], tmp_path)
        assert done.returncode == 1, name
        assert f"cert has non empty Common Name (root): {pair.cert_file}" in done.stderr, name


def test_auto_sync_switches_the_proxy_to_the_advertised_client_urls(tmp_path: Path) -> None:
    """The proxy is given one port of the server, and the server advertises another."""
    other = free_port()
    url = f"http://127.0.0.1:{other}"
    with OurEtcd(tmp_path / "etcd") as etcd:
        etcd.stop()
        etcd.child.command += ["--listen-client-urls", f"{etcd.client_url},{url}", "--advertise-client-urls", url]
        etcd.start()
        with front(tmp_path, "grpc-proxy", [etcd], "--endpoints-auto-sync-interval", "200ms") as proxy:
            etcdctl = Etcdctl(proxy.address)

            def uses_advertised_port() -> bool:
                etcdctl("put", "a", "b")
                connections = psutil.Process(proxy.child.pid).net_connections("tcp")
                remote = {found.raddr.port for found in connections if found.raddr and found.status == "ESTABLISHED"}
                return other in remote

            wait_until(uses_advertised_port, LISTEN_S, "the proxy connects to the advertised port")
