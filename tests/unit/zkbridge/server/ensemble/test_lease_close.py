"""Tests that an ensemble closes a session with very many ephemerals by revoking the session's etcd lease."""

import asyncio
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from tests.unit.etcdcore.member.ensemble import SLOW_ELECTIONS
from tests.unit.etcdcore.member.fakes import on_loop
from tests.unit.zkbridge.server.ensemble.harness import Client, three_bridges
from tests.waiting import until
from zkbridge import opcodes
from zkbridge.server.ensemble import lease_close


@pytest.mark.parametrize("limit", ["PLANNED_EPHEMERALS_MAX", "PLANNED_PATHS_LENGTH_MAX"])
@pytest.mark.parametrize("end", ["by the expirer", "closes at the writer", "closes at a follower"])
@on_loop
async def test_a_large_session_ends_by_its_lease(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, end: str, limit: str
) -> None:
    """The next write recreates one of the session's ephemerals, so that write must wait until the lease is revoked."""
    monkeypatch.setattr(lease_close, limit, 2)
    async with three_bridges(tmp_path, SLOW_ELECTIONS) as three:
        writer = three.bridges[three.leader()]
        owner = Client(writer if end == "closes at the writer" else three.bridges[three.others()[0]])
        other = Client(writer)
        await owner.open()
        await other.open()
        owner.create("/p")
        for number in range(3):
            owner.create(f"/p/{number}", 1)
        assert [reply.code for reply in await owner.answers(4)] == [0] * 4
        await until(lambda: "/p/2" in writer.replica.znodes)
        with capture_logs() as logged:
            if end == "by the expirer":
                writer.mode.expirer.client_left(owner.session_id)
            else:
                owner.send(opcodes.CLOSE_SESSION)
            while not any(line["event"] == "session_ends_by_lease" for line in logged):  # noqa: ASYNC110  # no pause
                await asyncio.sleep(0)
        other.create("/p/0")
        (reply,) = await other.answers(1)
        assert reply.code == 0
        await until(lambda: owner.client.is_closing)
        assert [answer.code for answer in owner.take()] == ([] if end == "by the expirer" else [0])
        await until(lambda: all(bridge.replica.zxid >= reply.zxid for bridge in three.bridges.values()))
        for bridge in three.bridges.values():
            assert owner.session_id not in bridge.replica.sessions
            assert [path for path in bridge.replica.znodes if path.startswith("/p/")] == ["/p/0"]


@on_loop
async def test_sessions_that_are_large_together_are_closed_one_per_check(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lease_close, "PLANNED_EPHEMERALS_MAX", 3)
    async with three_bridges(tmp_path, SLOW_ELECTIONS) as three:
        writer = three.bridges[three.leader()]
        for number in range(3):
            owner = Client(writer)
            await owner.open()
            owner.create(f"/a{number}", 1)
            owner.create(f"/b{number}", 1)
            await owner.answers(2)
        for session_id in writer.replica.sessions:
            writer.mode.tracker._table.closing(session_id)
            writer.mode.expirer._to_close[session_id] = None
        for left in (2, 1, 0):
            writer.mode.expirer.expire(0)
            await until(lambda: not writer.committer.in_flight_count)
            assert len(writer.replica.sessions) == left


@on_loop
async def test_the_parents_of_a_large_session_are_repaired_without_waiting_for_ticks(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Revoking the lease deletes the ephemerals but does not update the stored pzxid of their parents.

    Until that update, a restarting server loads the old pzxid, and setWatches on that server misses child events.
    """
    monkeypatch.setattr(lease_close, "PLANNED_EPHEMERALS_MAX", 2)
    async with three_bridges(tmp_path, SLOW_ELECTIONS) as three:
        writer = three.bridges[three.leader()]
        owner = Client(writer)
        await owner.open()
        for number in range(100):
            owner.create(f"/{number}")
            owner.create(f"/{number}/e", 1)
        await owner.answers(200)
        owner.send(opcodes.CLOSE_SESSION)
        await owner.answers(1)
        await until(lambda: not writer.committer.in_flight_count)
        restarted = three.others()[0]
        await until(lambda: three.bridges[restarted].replica.zxid == writer.replica.zxid)
        await three.members.stop(restarted)
        await three.members.start(restarted)
        loaded = await three.start(restarted)
        await until(lambda: loaded.replica.zxid == writer.replica.zxid)
        for number in range(100):
            assert loaded.replica.znodes[f"/{number}"].pzxid == writer.replica.znodes[f"/{number}"].pzxid
