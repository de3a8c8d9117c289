"""Provides `play`, which runs a scenario (an async function of a client) once for each transport and server."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from pathlib import Path

import pytest

from etcdcore.client import Client, connect, connect_http2
from etcdcore.config.settings import ServerConfig
from etcdcore.embed import start_etcd
from integration.peers.etcd import TARGETS, target_names

IN_PROCESS = "in-process"
OVER_HTTP2 = " over connections of our own"
Scenario = Callable[[Client], Awaitable[None]]
Play = Callable[[Scenario], None]
SCENARIO_TIMEOUT_S = 120


@asynccontextmanager
async def embedded(folder: Path) -> AsyncIterator[Client]:
    """Yields a client of an in-process server that has no client listener."""
    async with start_etcd(ServerConfig(data_dir=str(folder), listen_client_urls=())) as etcd:
        yield etcd.client


def transports() -> list[str]:
    return [IN_PROCESS, *target_names(), *[name + OVER_HTTP2 for name in target_names()]]


@pytest.fixture(scope="session", params=transports())
def open_client(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Callable[[Path], AbstractAsyncContextManager[Client]]]:
    """Yields a function that opens a client.

    An in-process client gets a new server for each test. gRPC clients share one server, and each test uses its own
    keys.
    """
    if request.param == IN_PROCESS:
        yield embedded
        return
    name = request.param.removesuffix(OVER_HTTP2)
    with TARGETS[name](tmp_path_factory.mktemp(name)) as server:
        if name == request.param:
            yield lambda _: connect(server.client_url)
        else:
            yield lambda _: connect_http2([server.client_url])


async def until_renewed(client: Client, lease_id: int) -> None:
    """Waits until the remaining TTL of a lease increases."""
    async with asyncio.timeout(SCENARIO_TIMEOUT_S):
        left_s = (await client.lease_time_to_live(lease_id)).TTL
        while (now_s := (await client.lease_time_to_live(lease_id)).TTL) <= left_s:
            left_s = now_s
            await asyncio.sleep(0.1)


@pytest.fixture
def play(open_client: Callable[[Path], AbstractAsyncContextManager[Client]], tmp_path: Path) -> Play:
    def run(scenario: Scenario) -> None:
        async def act() -> None:
            async with asyncio.timeout(SCENARIO_TIMEOUT_S), open_client(tmp_path) as ready:
                await scenario(ready)

        asyncio.run(act())

    return run
