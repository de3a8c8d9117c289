"""Checks the log lines by which an operator can follow a session, given its id from an application's log."""

from __future__ import annotations

import json
from pathlib import Path

from integration.conformance.client import wire
from integration.conformance.client.raw_client import EPHEMERAL, NO_PASSWORD, RawClient
from integration.conformance.client.wire import connect_request
from integration.peers.servers import Bridge
from tests.waiting import wait_until

SECRET = b"a-password-that-must-stay-secret"


def _lines(bridge: Bridge, session_id: int) -> list[dict[str, object]]:
    found: list[dict[str, object]] = []
    for line in bridge.child.log_text().splitlines():
        if line.startswith("{") and f'"0x{session_id:x}"' in line:
            entry = json.loads(line)
            del entry["timestamp"]
            found.append(entry)
    return found


def _peer(client: RawClient) -> str:
    host, port = client.socket.getsockname()[:2]
    return f"{host}:{port}"


def test_a_session_is_found_by_its_id_from_its_opening_to_its_end(tmp_path: Path) -> None:
    """One session opens, disconnects, resumes and expires with its ephemerals. A second one is closed."""
    with Bridge(tmp_path, {"tickTime": "500"}) as bridge:
        first = RawClient(bridge.port)
        first.connect(8_000)
        session_id, password = first.session_id, first.password
        first.add_auth("digest", b"user:" + SECRET)
        first.create("/a", SECRET, flags=EPHEMERAL)
        first.create("/b", flags=EPHEMERAL)
        peers = [_peer(first)]
        first.drop()
        wait_until(lambda: len(_lines(bridge, session_id)) == 2, 60, "the loss of the connection is logged")
        second = RawClient(bridge.port)
        second.connect(3_000, session_id, password)
        peers.append(_peer(second))
        second.drop()
        wait_until(lambda: len(_lines(bridge, session_id)) == 5, 60, "the expiry is logged")
        third = RawClient(bridge.port)
        third.connect(2_000, session_id, password)
        peers.append(_peer(third))
        third.drop()
        closer = RawClient(bridge.port)
        closer.connect(2_000)
        closer.create("/c", flags=EPHEMERAL)
        closer_id, closer_peer = closer.session_id, _peer(closer)
        closer.call(wire.CLOSE_SESSION)
        closer.expect_closed()
        wait_until(lambda: len(_lines(bridge, closer_id)) == 2, 60, "the close is logged")
        logged = [(line.pop("event"), line) for line in _lines(bridge, session_id)]
        common = {"session_id": f"0x{session_id:x}", "level": "info"}
        assert logged == [
            ("session_opened", {**common, "peer": peers[0], "timeout_ms": 8_000}),
            ("session_disconnected", {**common, "peer": peers[0]}),
            ("session_reattached", {**common, "peer": peers[1], "timeout_ms": 3_000}),
            ("session_disconnected", {**common, "peer": peers[1]}),
            ("session_expired", {**common, "peer": peers[1], "timeout_ms": 3_000, "ephemerals": 2}),
            ("session_reattach_refused", {**common, "peer": peers[2]}),
        ]
        end = _lines(bridge, closer_id)[-1]
        assert (end["event"], end["peer"], end["ephemerals"]) == ("session_closed", closer_peer, 1)
        assert SECRET.decode() not in bridge.child.log_text()
        assert password.hex() not in bridge.child.log_text()


def test_a_client_that_is_ahead_of_the_server_is_logged_only_as_sent_away(tmp_path: Path) -> None:
    with Bridge(tmp_path) as bridge:
        client = RawClient(bridge.port)
        client.send_bytes(connect_request(1 << 40, 10_000, 0, NO_PASSWORD))
        client.expect_closed()
        wait_until(lambda: bool(_lines(bridge, 0)), 60, "the refusal is logged")
        assert [line["event"] for line in _lines(bridge, 0)] == ["client_sent_away"]


def test_a_burst_of_sessions_is_logged_as_a_summary(tmp_path: Path) -> None:
    count = 150
    with Bridge(tmp_path) as bridge:
        clients = [RawClient(bridge.port) for _ in range(count)]
        for client in clients:
            client.send_bytes(connect_request(0, 10_000, 0, NO_PASSWORD, b"\x00"))
        for client in clients:
            client.read_handshake()
        for client in clients:
            client.send(wire.CLOSE_SESSION)
        for client in clients:
            client.reply()
            client.drop()
        bridge.stop()
        events = [json.loads(line) for line in bridge.child.log_text().splitlines() if line.startswith("{")]
    sums = [event for event in events if event["event"] == "sessions_summed_up"]
    assert sums and all(event["lines_max"] == 10 for event in sums)
    for kind in ("opened", "closed"):
        lines = [event for event in events if event["event"] == f"session_{kind}"]
        # The server logs up to ten sessions per second individually, and any further ones in a summary.
        assert 10 <= len(lines) < count
        assert sum(event.get(kind, 0) for event in sums) + len(lines) >= count
