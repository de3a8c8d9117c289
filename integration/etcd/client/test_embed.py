"""Tests the embedded server: event loops, several servers in one process, error propagation and shutdown."""

import asyncio
from collections.abc import Callable, Coroutine
from pathlib import Path

import pytest
import uvloop

from etcdcore import StartError, start_etcd
from etcdcore.client import EtcdError, connect
from etcdcore.config.settings import ServerConfig
from etcdcore.errors import EngineError, PermissionDenied, UserNameEmpty

ANY_PORT = ("http://127.0.0.1:0",)
RUNNERS: dict[str, Callable[[Coroutine[object, object, None]], None]] = {"asyncio": asyncio.run, "uvloop": uvloop.run}


@pytest.mark.parametrize("loop", list(RUNNERS))
def test_in_process_and_remote_clients_see_one_store_on_any_loop(loop: str, tmp_path: Path) -> None:
    async def scenario() -> None:
        config = ServerConfig(data_dir=str(tmp_path), listen_client_urls=ANY_PORT)
        async with start_etcd(config) as etcd, connect(etcd.client_urls) as remote:
            await etcd.client.put("a", "1")
            assert (await remote.get("a")).kvs[0].value == b"1"
            async with etcd.client.watch("b") as watch:
                await remote.put("b", "2")
                assert (await anext(watch)).events[0].kv.value == b"2"

    RUNNERS[loop](scenario())


def test_several_servers_in_one_process_have_separate_data(tmp_path: Path) -> None:
    async def scenario() -> None:
        configs = [ServerConfig(data_dir=str(tmp_path / name), listen_client_urls=ANY_PORT) for name in "abc"]
        async with start_etcd(configs[0]) as a, start_etcd(configs[1]) as b, start_etcd(configs[2]) as c:
            assert len({a.client_urls, b.client_urls, c.client_urls}) == 3
            for etcd, value in ((a, "1"), (b, "2"), (c, "3")):
                await etcd.client.put("k", value)
            assert [(await one.client.get("k")).kvs[0].value for one in (a, b, c)] == [b"1", b"2", b"3"]

    asyncio.run(scenario())


def test_closing_twice_is_harmless_and_the_data_survives(tmp_path: Path) -> None:
    config = ServerConfig(data_dir=str(tmp_path), listen_client_urls=())

    async def first() -> None:
        async with start_etcd(config) as etcd:
            await etcd.client.put("k", "v")
            await etcd.close()
            await etcd.close()
            with pytest.raises(EtcdError):
                await etcd.client.get("k")

    async def second() -> None:
        async with start_etcd(config) as etcd:
            assert (await etcd.client.get("k")).kvs[0].value == b"v"

    asyncio.run(first())
    asyncio.run(second())


def test_a_start_that_fails_raises_the_reason_and_leaves_nothing_behind(tmp_path: Path) -> None:
    async def scenario() -> None:
        config = ServerConfig(data_dir=str(tmp_path / "a"), listen_client_urls=ANY_PORT)
        async with start_etcd(config) as etcd:
            with pytest.raises(StartError, match="in use by process"):
                async with start_etcd(config):
                    pytest.fail("entered")
            taken = ServerConfig(data_dir=str(tmp_path / "b"), listen_client_urls=etcd.client_urls)
            with pytest.raises(StartError, match="already in use"):
                async with start_etcd(taken):
                    pytest.fail("entered")
            async with start_etcd(ServerConfig(data_dir=str(tmp_path / "b"), listen_client_urls=())) as other:
                await other.client.put("k", "v")

    asyncio.run(scenario())


def test_a_server_failure_cancels_the_block_and_is_raised(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with start_etcd(ServerConfig(data_dir=str(tmp_path), listen_client_urls=())) as etcd:
            etcd.server.member.fail(EngineError("the disk is gone"))
            await asyncio.sleep(30)

    with pytest.raises(EngineError, match="the disk is gone"):
        asyncio.run(scenario())


def test_an_error_in_the_block_propagates_unchanged(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with start_etcd(ServerConfig(data_dir=str(tmp_path), listen_client_urls=())):
            raise KeyError("mine")

    with pytest.raises(KeyError, match="mine"):
        asyncio.run(scenario())


def test_a_client_with_credentials_replaces_an_outdated_token(tmp_path: Path) -> None:
    """Covers in-process and gRPC clients. A restart invalidates simple tokens, so the client must log in again."""

    async def scenario() -> None:
        config = ServerConfig(data_dir=str(tmp_path), listen_client_urls=ANY_PORT, bcrypt_cost=4)
        async with start_etcd(config) as etcd:
            auth = etcd.client.auth
            await auth.user_add("root", "secret")
            await auth.role_add("root")
            await auth.user_grant_role("root", "root")
            await auth.user_add("ann", "pass")
            await auth.role_add("reader")
            await auth.role_grant_permission("reader", "READ", "pub/", prefix=True)
            await auth.user_grant_role("ann", "reader")
            await auth.enable()
            with pytest.raises(EtcdError) as anonymous:
                await etcd.client.get("pub/a")
            assert anonymous.value.is_(UserNameEmpty)
            root, ann = etcd.new_client("root", "secret"), etcd.new_client("ann", "pass")
            await root.put("pub/a", "1")
            assert (await ann.get("pub/", prefix=True)).count == 1
            with pytest.raises(EtcdError) as refused:
                await ann.put("pub/a", "2")
            assert refused.value.is_(PermissionDenied)
            async with connect(etcd.client_urls, user="ann", password="pass") as remote:
                assert (await remote.get("pub/a")).count == 1
                # Every change of users increments the auth revision, which makes existing tokens outdated.
                await root.auth.user_add("bob", "x")
                assert (await remote.get("pub/a")).count == 1
                async with remote.watch("pub/", prefix=True) as watch:
                    await root.put("pub/b", "3")
                    assert (await anext(watch)).events[0].kv.key == b"pub/b"
        async with start_etcd(config) as again:
            restarted = again.new_client("ann", "pass")
            assert (await restarted.get("pub/", prefix=True)).count == 2

    asyncio.run(scenario())
