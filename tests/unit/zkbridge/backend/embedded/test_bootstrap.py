"""Tests that a server answers monitoring requests before its Raft member has started, and serves clients afterwards."""

import asyncio

import pytest

from etcdcore import Member
from tests.unit.etcdcore.member.fakes import on_loop, quick_config
from tests.unit.zkbridge.server.ensemble.harness import Client
from tests.waiting import until
from zkbridge.backend.embedded.bootstrap import AWAITING_MEMBERS, BootstrappingBackend
from zkbridge.backend.embedded.store import OpenedMember
from zkbridge.backend.ensemble_interface import EnsembleMember
from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.config.load import Config
from zkbridge.errors import NOT_READ_ONLY
from zkbridge.protocol.four_letter import answer_four_letter_word
from zkbridge.server import startup
from zkbridge.server.app import Bridge
from zkbridge.server.ensemble.mode import EnsembleMode

OPEN_MS = 1234
WORDS = ("mntr", "srvr", "stat", "conf", "cons", "dump", "dirs", "wchs", "isro", "srst", "mntr")
CONFIGURED = [
    EnsembleMember(0, "server.1", ("http://one:2888",), is_learner=False),
    EnsembleMember(2, "server.2", ("http://two:2888",), is_learner=False),
]


def ask(status, word):
    answer = answer_four_letter_word(word, b"", status, frozenset(WORDS), False)
    return (answer if isinstance(answer, bytes) else b"".join(answer)).decode()


def bootstrapping_bridge(group, path, admitted, offers_read_only=False):
    """Returns a server whose Raft member starts only when the event `admitted` is set."""

    async def open_member():
        await admitted.wait()
        return OpenedMember(Member.open(quick_config(path / "data")), open_ms=OPEN_MS)

    settings = EnsembleSettings("server.1", "", "new", "", ("http://one:2888",), (), 10, 60_000)
    config = Config(path, client_port=0, ensemble=settings, offers_read_only=offers_read_only)
    return Bridge(EnsembleMode(config, settings, BootstrappingBackend(group.create_task(open_member()), CONFIGURED)))


@pytest.mark.parametrize("offers_read_only", [False, True])
@on_loop
async def test_one_bridge_serves_before_and_after_its_member_opens(tmp_path, monkeypatch, offers_read_only):
    monkeypatch.setattr(startup, "STORE_CHECK_INTERVAL_S", 0.01)
    admitted, stop = asyncio.Event(), asyncio.Event()
    async with asyncio.TaskGroup() as group:
        bridge = bootstrapping_bridge(group, tmp_path, admitted, offers_read_only)
        group.create_task(bridge.serve(stop))
        status = bridge.ports.status
        await until(lambda: status.why_not_serving() == AWAITING_MEMBERS)
        assert status.is_read_only() == offers_read_only
        quorum = status.summary().quorum
        assert (quorum.own.server_id, quorum.mode, quorum.leader_id, quorum.writer_id) == (1, "follower", -1, -1)
        admitted.set()
        await until(lambda: not status.why_not_serving())
        client = Client(bridge)
        await client.open()
        client.create("/a")
        await client.answers(1)
        assert "/a" in bridge.replica.znodes
        stop.set()


@on_loop
async def test_metrics_read_while_the_member_is_awaited_do_not_hide_its_opening_time(tmp_path, monkeypatch):
    monkeypatch.setattr(startup, "STORE_CHECK_INTERVAL_S", 0.01)
    admitted, stop = asyncio.Event(), asyncio.Event()
    async with asyncio.TaskGroup() as group:
        bridge = bootstrapping_bridge(group, tmp_path, admitted, offers_read_only=True)
        group.create_task(bridge.serve(stop))
        status = bridge.ports.status
        await until(status.is_read_only)
        for word in WORDS:
            assert ask(status, word), word
        admitted.set()
        await until(lambda: not status.why_not_serving())
        metrics = ask(status, "mntr")
        stop.set()
    assert f"zk_max_startup_txns_load_time\t{OPEN_MS}\n" in metrics


@on_loop
async def test_a_read_only_client_is_served_while_the_member_is_awaited(tmp_path, monkeypatch):
    monkeypatch.setattr(startup, "STORE_CHECK_INTERVAL_S", 0.01)
    stop = asyncio.Event()
    async with asyncio.TaskGroup() as group:
        bridge = bootstrapping_bridge(group, tmp_path, asyncio.Event(), offers_read_only=True)
        group.create_task(bridge.serve(stop))
        await until(bridge.ports.status.is_read_only)
        client = Client(bridge)
        client.is_read_only = True
        await client.open()
        client.create("/a")
        (reply,) = await client.answers(1)
        stop.set()
    assert reply.code == NOT_READ_ONLY


@on_loop
async def test_a_server_stops_while_it_waits_for_its_member(tmp_path):
    stop = asyncio.Event()
    async with asyncio.TaskGroup() as group:
        bridge = bootstrapping_bridge(group, tmp_path, asyncio.Event())
        group.create_task(bridge.serve(stop))
        await until(lambda: bridge.connections.port > 0)
        stop.set()
    assert not (tmp_path / "data").exists()
