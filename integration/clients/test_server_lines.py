"""Tests that zkbridge accepts the edits to `server.N` lines and data directories that ZooKeeper allows."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import BadArgumentsError, NewConfigNoQuorumError

from integration.peers.kazoo_session import connected
from integration.peers.process import ask_four_letters, free_port
from integration.peers.quorum import OurMember, Quorum, QuorumMember, server_line
from tests.waiting import wait_until


def test_servers_with_a_wildcard_in_their_own_line_bootstrap_and_an_erased_one_rejoins(tmp_path: Path) -> None:
    ports = {number: free_port() for number in (1, 2, 3)}
    lines = {number: server_line(number, port) for number, port in ports.items()}
    with ExitStack() as stack:
        servers = []
        for own, host in ((1, "127.0.0.1"), (2, "localhost"), (3, "127.0.0.1")):
            file = [line.replace("127.0.0.1", "0.0.0.0" if n == own else host, 1) for n, line in lines.items()]
            servers.append(OurMember(tmp_path / f"s{own}", own, file, {}, ports[own]))
            stack.callback(servers[-1].kill)
        first, second, third = servers
        for _ in range(2):
            assert first.stop() == 0
            first.child.spawn()
            wait_until(lambda: ask_four_letters(first.port, "ruok") == "imok", 120, "one alone answers probes")
        assert '"level": "error"' not in first.child.log_text()
        second.start()
        third.start()
        with client_of(third) as client:
            client.create("/kept", b"x")
            wait_until(lambda: b"0.0.0.0" not in client.get("/zookeeper/config")[0], 60, "the record is written")
            record = client.get("/zookeeper/config")[0].decode()
        assert record.replace("localhost", "127.0.0.1").split()[:-1] == list(lines.values())

        second.kill()
        shutil.rmtree(second.folder / "data" / "member")
        second.start()
        assert "member_data_lost" in second.child.log_text()
        first.kill()
        with client_of(second) as client:
            client.retry(client.set, "/", b"the new member votes")
            assert client.get("/kept")[0] == b"x"
            expected = record.encode().split()[:-1]
            wait_until(lambda: client.get("/zookeeper/config")[0].split()[:-1] == expected, 60, "the record is whole")


def test_observers_rejoin_after_data_loss_and_join_while_a_participant_is_down(tmp_path: Path) -> None:
    with Quorum(OurMember, tmp_path, 4, 1, settings={"reconfigEnabled": "true", "skipACL": "yes"}) as quorum:
        observer = quorum.with_mode("observer")
        quorum.with_mode("follower").kill()
        observer.kill()
        shutil.rmtree(observer.folder / "data" / "member")
        observer.start()
        with client_of(observer) as client:
            line = server_line(7, free_port(), is_observer=True)
            assert line in client.reconfig(line, None, None)[0].decode()


def test_a_refused_reconfig_changes_nothing_and_one_without_effect_is_logged(tmp_path: Path) -> None:
    with Quorum(OurMember, tmp_path, settings={"reconfigEnabled": "true", "skipACL": "yes"}) as quorum:
        first = quorum.members[0]
        with client_of(first) as client:
            demoted = quorum.lines[2].replace("participant", "observer")
            with pytest.raises(BadArgumentsError):
                client.reconfig(f"{server_line(0, free_port(), is_observer=True)},{demoted}", None, None)
            with pytest.raises(NewConfigNoQuorumError):
                client.reconfig(",".join(server_line(number, free_port()) for number in (4, 5)), "2,3", None)
            assert "member_added" not in first.child.log_text()
            client.reconfig(f"{quorum.lines[1].rpartition(':')[0]}:{free_port()}", None, None)
            assert "client_port_not_moved" in first.child.log_text()


def test_a_standalone_server_refuses_an_ensembles_file_and_can_grow_by_reconfig(tmp_path: Path) -> None:
    ports = [free_port() for _ in range(3)]
    lines = [server_line(number, port) for number, port in enumerate(ports, 1)]
    growing = {"standaloneEnabled": "false", "reconfigEnabled": "true", "skipACL": "yes"}
    with ExitStack() as stack:

        def spawn(number: int, line_count: int, settings: dict[str, str]) -> OurMember:
            server = OurMember(tmp_path / f"s{number}", number, lines[:line_count], settings, ports[number - 1])
            stack.callback(server.kill)
            server.child.spawn()
            return server

        standalone = spawn(1, 1, {})
        with client_of(standalone) as client:
            client.create("/kept", b"x")
        standalone.stop()
        refused = spawn(1, 3, {})
        wait_until(lambda: not refused.child.is_running() or refused.mode() != "", 120, "it ends, or serves")
        assert refused.child.exit_status() == 1
        assert "holds the data of a standalone server" in refused.child.log_text()

        first, second = spawn(1, 1, growing), spawn(2, 3, growing)
        with client_of(first) as client:
            wait_until(lambda: b"version=0" not in client.get("/zookeeper/config")[0], 60, "the record is written")
            # The reply may be lost, because the first server has no majority until the second has joined.
            client.reconfig_async(lines[1], None, None, -1)
            second.wait_serving()
        first.kill()
        spawn(1, 3, growing).wait_serving()
        assert "server.3 is configured, but is no member" in first.child.log_text()
        with client_of(second) as client:
            assert client.get("/kept")[0] == b"x"


@contextmanager
def client_of(server: QuorumMember) -> Iterator[KazooClient]:
    """Waits until the server is serving, and yields a client of it."""
    server.wait_serving()
    with connected(
        server.address, timeout=30, command_retry={"max_tries": -1, "max_delay": 1, "deadline": 120}
    ) as client:
        yield client
