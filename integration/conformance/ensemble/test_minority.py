"""A server that starts without a majority beside it, on both servers."""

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
    "localSessionsEnabled": "true",  # ZooKeeper's read-only servers take no others.
    "localSessionsUpgradingEnabled": "true",
}


@pytest.mark.parametrize(("kind", "count", "started"), [(OurMember, 3, 1), (OurMember, 5, 2), (RealMember, 3, 1)])
def test_a_server_that_starts_in_a_minority_serves_readers(
    kind: type[QuorumMember], count: int, started: int, tmp_path: Path
) -> None:
    """Source: ZooKeeper QuorumPeer.run (LOOKING) and ReadOnlyZooKeeperServer. When the others come, it serves all."""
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
        alone = quorum.members[0]
        wait_until(lambda: ask_four_letters(alone.port, "isro") == "ro", 60, "it serves readers")
        assert "READ-ONLY mode; serving only read-only clients\n" in ask_four_letters(alone.port, "srvr")
        assert alone.mode() == "read-only"
        reader = KazooClient(alone.address, read_only=True)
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
            assert ask_four_letters(alone.port, "isro") == "rw"
        finally:
            reader.stop()
            reader.close()


@pytest.mark.parametrize("kind", [OurMember, RealMember])
def test_without_the_setting_it_says_that_it_does_not_serve(kind: type[QuorumMember], tmp_path: Path) -> None:
    """Its port is open, and its data directory new."""
    quorum = Quorum(kind, tmp_path, 3)
    alone = quorum.members[0]
    try:
        alone.child.spawn()
        wait_until(lambda: ask_four_letters(alone.port, "ruok") == "imok", 60, "the port is open")
        shown = {word: ask_four_letters(alone.port, word) for word in ("srvr", "mntr", "stat", "conf", "cons", "isro")}
        assert shown == dict.fromkeys(shown, NOT_SERVING) | {"isro": "null"}
    finally:
        quorum.kill()
