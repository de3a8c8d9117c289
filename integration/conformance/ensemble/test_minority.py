"""Compares a zkbridge server and a ZooKeeper server that start while a majority of their ensemble is down."""

from __future__ import annotations

from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import NotReadOnlyCallError
from kazoo.protocol.states import KeeperState

from integration.peers.process import ask_four_letters
from integration.peers.quorum import OurMember, Quorum, QuorumMember, RealMember
from tests.waiting import wait_until

NOT_SERVING = "This ZooKeeper instance is not currently serving requests\n"
READ_ONLY = {
    "readonlymode.enabled": "true",
    "localSessionsEnabled": "true",  # A read-only ZooKeeper accepts only local sessions.
    "localSessionsUpgradingEnabled": "true",
}


@pytest.mark.parametrize(("kind", "count", "started"), [(OurMember, 3, 1), (OurMember, 5, 2), (RealMember, 3, 1)])
def test_a_server_that_starts_in_a_minority_serves_readers(
    kind: type[QuorumMember], count: int, started: int, tmp_path: Path
) -> None:
    """The server accepts writes once a majority is up. Source: ZooKeeper QuorumPeer.run, ReadOnlyZooKeeperServer."""
    quorum = Quorum(kind, tmp_path, count, settings=READ_ONLY)
    with quorum:
        client = KazooClient(quorum.members[0].address)
        client.start(timeout=60)
        client.create("/kept", b"before")
        client.stop()
        client.close()
        quorum.kill()
        for member in quorum.members[:started]:
            member.child.spawn()
        server = quorum.members[0]
        wait_until(lambda: ask_four_letters(server.port, "isro") == "ro", 60, "it serves readers")
        assert "READ-ONLY mode; serving only read-only clients\n" in ask_four_letters(server.port, "srvr")
        assert server.mode() == "read-only"
        reader = KazooClient(server.address, read_only=True)
        reader.start(timeout=60)
        try:
            assert reader.client_state == KeeperState.CONNECTED_RO
            wait_until(lambda: reader.exists("/kept") is not None, 30, "")
            assert reader.get("/kept")[0] == b"before"
            with pytest.raises(NotReadOnlyCallError):
                reader.set("/kept", b"changed")
            for member in quorum.members[started:]:
                member.child.spawn()
            wait_until(lambda: reader.client_state == KeeperState.CONNECTED, 120, "the reader may write now")
            reader.retry(reader.set, "/kept", b"changed")
            assert ask_four_letters(server.port, "isro") == "rw"
        finally:
            reader.stop()
            reader.close()


@pytest.mark.parametrize("kind", [OurMember, RealMember])
def test_without_read_only_mode_a_server_in_a_minority_reports_that_it_is_not_serving(
    kind: type[QuorumMember], tmp_path: Path
) -> None:
    """The server starts on an empty data directory and still opens its client port."""
    quorum = Quorum(kind, tmp_path, 3)
    server = quorum.members[0]
    try:
        server.child.spawn()
        wait_until(lambda: ask_four_letters(server.port, "ruok") == "imok", 60, "the port is open")
        shown = {word: ask_four_letters(server.port, word) for word in ("srvr", "mntr", "stat", "conf", "cons", "isro")}
        assert shown == dict.fromkeys(shown, NOT_SERVING) | {"isro": "null"}
    finally:
        quorum.kill()
