"""Tests `etcdcore gateway`, which forwards TCP connections to any available server."""

import asyncio
import socket
import subprocess
from pathlib import Path

from etcdcore.proxy.discovery import FoundEndpoint
from etcdcore.proxy.gateway import TcpGateway
from integration.etcd.proxy.process import front
from integration.peers.build import our_python
from integration.peers.etcd import Etcdctl, EtcdServer, OurEtcd
from tests.waiting import wait_until


def test_etcdctl_works_through_the_gateway(etcd: EtcdServer, tmp_path: Path) -> None:
    with front(tmp_path, "gateway", [etcd]) as gateway:
        etcdctl = Etcdctl(gateway.address)
        assert etcdctl("put", "key", "value") == "OK\n"
        assert etcdctl("get", "key") == "key\nvalue\n"
        assert gateway.page("/health") == '{"health":"true","reason":""}'


def test_a_failed_server_is_skipped_and_used_again_after_it_restarts(tmp_path: Path) -> None:
    with OurEtcd(tmp_path / "one") as one, OurEtcd(tmp_path / "two") as two:
        Etcdctl.of(one)("put", "who", "one")
        Etcdctl.of(two)("put", "who", "two")
        with front(tmp_path, "gateway", [one, two], "--retry-delay", "500ms") as gateway:
            etcdctl = Etcdctl(gateway.address)

            def who() -> str:
                return etcdctl("get", "who", "--print-value-only").strip()

            assert {who() for _ in range(4)} == {"one", "two"}
            one.kill()
            assert {who() for _ in range(4)} == {"two"}
            one.start()
            wait_until(lambda: who() == "one", 60, "the first server is used again")


def test_large_responses_and_replies_to_half_closed_connections_arrive_complete(
    our_etcd: OurEtcd, tmp_path: Path
) -> None:
    with front(tmp_path, "gateway", [our_etcd]) as gateway:
        etcdctl = Etcdctl(gateway.address)
        etcdctl("put", "large", stdin="v" * 1_000_000)
        assert len(etcdctl("get", "large", "--print-value-only")) == 1_000_001
        with socket.create_connection(("127.0.0.1", gateway.port), timeout=60) as connection:
            connection.sendall(b"GET /version HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            connection.shutdown(socket.SHUT_WR)
            received = b""
            while data := connection.recv(65536):
                received += data
            assert b"200 OK" in received


def test_the_connection_is_closed_if_no_server_is_available(our_etcd: OurEtcd, tmp_path: Path) -> None:
    with front(tmp_path, "gateway", [our_etcd]) as gateway:
        our_etcd.kill()
        with socket.create_connection(("127.0.0.1", gateway.port), timeout=60) as connection:
            assert connection.recv(1) == b""
        our_etcd.start()


def test_the_gateway_reports_a_port_in_use_and_exits_cleanly_on_a_signal(our_etcd: OurEtcd, tmp_path: Path) -> None:
    with front(tmp_path, "gateway", [our_etcd]) as gateway:
        command = [*our_python(), "-m", "etcdcore", "gateway", "start", "--listen-addr", gateway.address]
        second = subprocess.run(command, capture_output=True, text=True, timeout=60)
        assert second.returncode == 1
        assert "address already in use" in second.stderr.lower()
        assert len(second.stderr.splitlines()) == 1
        assert gateway.child.terminate() == 0


def test_a_connection_that_arrives_during_shutdown_causes_no_error() -> None:
    """The connection may arrive in any event-loop iteration of the shutdown, and must never cause an unhandled
    exception.
    """

    async def connect_at_the_end(iterations: int) -> list[object]:
        faults: list[object] = []
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(lambda _, context: faults.append(context))
        ready: asyncio.Future[int] = loop.create_future()
        unreachable = FoundEndpoint("127.0.0.1", 1, 0, 0, False)
        gateway = loop.create_task(TcpGateway([unreachable], 1).serve("127.0.0.1", 0, ready))
        with socket.create_connection(("127.0.0.1", await ready)):
            for _ in range(iterations):
                await asyncio.sleep(0)
            gateway.cancel()
            await asyncio.wait([gateway])
            for _ in range(5):
                await asyncio.sleep(0)
        return faults

    assert [asyncio.run(connect_at_the_end(iterations)) for iterations in range(6)] == [[]] * 6
