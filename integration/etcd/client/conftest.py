"""`play` runs a story, an async function of a client, once for each way to a server."""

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
Story = Callable[[Client], Awaitable[None]]
Play = Callable[[Story], None]
STORY_TIMEOUT_S = 120


@asynccontextmanager
async def embedded(folder: Path) -> AsyncIterator[Client]:
    """A client of a server in this process that listens nowhere."""
    async with start_etcd(ServerConfig(data_dir=str(folder), listen_client_urls=())) as etcd:
        yield etcd.client


def ways() -> list[str]:
    return [IN_PROCESS, *target_names(), *[name + OVER_HTTP2 for name in target_names()]]


@pytest.fixture(scope="session", params=ways())
def way(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Callable[[Path], AbstractAsyncContextManager[Client]]]:
    """What gives a client of a server that is there for all stories, who keep to keys of their own; or of a new one."""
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
    """Until a lease has more time left than a moment before."""
    async with asyncio.timeout(STORY_TIMEOUT_S):
        left_s = (await client.lease_time_to_live(lease_id)).TTL
        while (now_s := (await client.lease_time_to_live(lease_id)).TTL) <= left_s:
            left_s = now_s
            await asyncio.sleep(0.1)


@pytest.fixture
def play(way: Callable[[Path], AbstractAsyncContextManager[Client]], tmp_path: Path) -> Play:
    def run(story: Story) -> None:
        async def act() -> None:
            async with asyncio.timeout(STORY_TIMEOUT_S), way(tmp_path) as ready:
                await story(ready)

        asyncio.run(act())

    return run
