"""Runs the manifests with Kubernetes' own controllers: the probes are accurate, and one pod is evicted at a time."""

from __future__ import annotations

import contextlib
import shutil
import urllib.error
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.retry import KazooRetry

from integration.deploy.kubelet import Kubelet
from integration.deploy.manifests import create, documents
from integration.etcd.kubernetes.api_server import ApiServer, started_controllers
from integration.faults.network import Network
from integration.peers import golang
from integration.peers.process import ChildProcess, ask_four_letters

HOSTS = ("h1", "h2", "h3", "h4")
"""The hosts for the pods. There is one spare host, so that a replaced pod gets a different address."""


@pytest.fixture(scope="module")
def controllers(api: ApiServer, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiServer]:
    for host in HOSTS:
        api.ask("/api/v1/nodes", "POST", {"metadata": {"name": host}})
    with started_controllers(api, tmp_path_factory.mktemp("controllers")):
        yield api


def apply(api: ApiServer, kubelet: Kubelet, namespace: str, file: str) -> None:
    """Creates a namespace and the file's objects in it, like `kubectl apply`."""
    api.ask("/api/v1/namespaces", "POST", {"metadata": {"name": namespace}})
    for text in documents(file):
        create(api, namespace, text)


def ready_count(api: ApiServer, workload: str) -> int:
    return int(api.ask(f"/apis/apps/v1/namespaces/{workload}")["status"].get("readyReplicas", 0))


def evict(api: ApiServer, namespace: str, pod: str) -> bool:
    """Evicts a pod, like `kubectl drain`. Returns False if the disruption budget forbids it now."""
    body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod, "namespace": namespace}}
    try:
        api.ask(f"/api/v1/namespaces/{namespace}/pods/{pod}/eviction", "POST", body)
    except urllib.error.HTTPError as error:
        assert error.code == 429, error.read()
        return False
    return True


@contextmanager
def client(network: Network, addresses: Sequence[str]) -> Iterator[KazooClient]:
    """Opens a session with any of the addresses."""
    retry = KazooRetry(max_tries=-1, delay=0.1, backoff=1, max_delay=0.5)
    hosts = ",".join(f"{address}:2181" for address in addresses)
    with network.entered():
        made = KazooClient(hosts, timeout=30, connection_retry=retry, command_retry=retry)
        made.start(timeout=180)
    try:
        yield made
    finally:
        made.stop()
        made.close()


@pytest.mark.timeout(1200)
def test_bridges_live_without_etcd_and_are_ready_with_it(controllers: ApiServer, tmp_path: Path) -> None:
    api, workload = controllers, "bridges/deployments/zkbridge"
    with (
        Network(("etcd", *HOSTS)) as network,
        contextlib.closing(Kubelet(api, "bridges", network, tmp_path, {"etcd": network.hosts["etcd"].ip})) as kubelet,
    ):
        apply(api, kubelet, "bridges", "bridges.yaml")
        kubelet.until(lambda: kubelet.living_count() == 3, "three bridges live")
        assert ready_count(api, workload) == 0
        url = f"http://{network.hosts['etcd'].ip}:2379"
        command = [str(golang.install(golang.ETCD)), "--data-dir", str(tmp_path / "etcd")]
        command += ["--listen-client-urls", url, "--advertise-client-urls", url]
        etcd = ChildProcess(network.hosts["etcd"].command(command), tmp_path / "etcd.log")
        etcd.spawn()
        kubelet.until(lambda: ready_count(api, workload) == 3, "three bridges are ready")
        with client(network, list(kubelet.addresses("zookeeper").values())) as one:
            one.create("/seen", b"by all")
        etcd.kill()
        # Meanwhile the kubelet asserts that the liveness probes pass.
        kubelet.until(lambda: ready_count(api, workload) == 0, "no bridge is ready")
        assert not kubelet.addresses("zookeeper")


@pytest.mark.timeout(1200)
def test_an_ensemble_loses_one_server_at_a_time_and_nothing_else(controllers: ApiServer, tmp_path: Path) -> None:
    """Evicts the leader's pod, as `kubectl drain` does. Then replaces a lost volume as in docs/kubernetes.md."""
    api, workload = controllers, "ensemble/statefulsets/zookeeper"
    with Network(HOSTS) as network, contextlib.closing(Kubelet(api, "ensemble", network, tmp_path)) as kubelet:
        apply(api, kubelet, "ensemble", "ensemble.yaml")
        kubelet.until(lambda: ready_count(api, workload) == 3, "three servers are ready")
        servers = kubelet.addresses("zookeeper")
        assert sorted(servers) == ["zookeeper-1", "zookeeper-2", "zookeeper-3"]
        kubelet.until(lambda: leader(network, servers) != "", "one leads")
        first = leader(network, servers)
        others = sorted(set(servers) - {first})
        with client(network, [servers[name] for name in others]) as one:
            one.create("/kept", b"all the time")
            kubelet.until(lambda: evict(api, "ensemble", first), "the leader may go")
            assert not any(evict(api, "ensemble", name) for name in others)
            kubelet.until(lambda: first in kubelet.endings, "the leader has ended")
            assert kubelet.endings[first] == 0
            one.set("/kept", b"and now")
            kubelet.until(lambda: ready_count(api, workload) == 3, "three servers are ready again")
        address = kubelet.addresses("zookeeper")[first]
        assert address != servers[first]
        check_kept(network, address)

        lost, asked = others
        shutil.rmtree(kubelet.volume(f"data-{lost}"))
        api.ask(f"/api/v1/namespaces/ensemble/pods/{lost}", "DELETE")
        kubelet.until(lambda: "member_data_lost" in kubelet.log(lost), "the server misses its data")
        kubelet.until(lambda: "server_started" in kubelet.log(lost).partition("member_data_lost")[2], "it rejoins")
        kubelet.until(lambda: ready_count(api, workload) == 3, "three servers are ready after the loss")
        check_kept(network, kubelet.addresses("zookeeper")[lost])
        listed = kubelet.run_in(asked, str(golang.install(golang.ETCDCTL)), "member", "list").splitlines()
        assert len(listed) == 3


def leader(network: Network, servers: Mapping[str, str]) -> str:
    """Returns the name of the server that reports being the leader, or an empty string."""
    with network.entered():
        replies = {name: ask_four_letters(2181, "srvr", host=address) for name, address in servers.items()}
    return next((name for name, answer in replies.items() if "Mode: leader" in answer), "")


def check_kept(network: Network, address: str) -> None:
    """Asserts that the server has the value that was written during the eviction."""
    with client(network, [address]) as one:
        one.sync("/kept")
        assert one.get("/kept")[0] == b"and now"
