"""Tests how a remote client handles restarted servers, killed servers and several endpoints."""

import asyncio
import os
import signal
import socket
from collections.abc import Sequence
from typing import Protocol

import pytest

from etcdcore.client import Client, EtcdError, WatchCompacted, connect, connect_http2
from integration.etcd.client.conftest import until_renewed
from integration.peers.etcd import EtcdServer
from integration.peers.process import free_port


class Dial(Protocol):
    """The signature that `connect` and `connect_http2` share."""

    def __call__(self, endpoints: str | Sequence[str], *, timeout_s: float | None = None) -> Client: ...


@pytest.fixture(params=[connect, connect_http2], ids=["grpcio", "http2"])
def dial(request: pytest.FixtureRequest) -> Dial:
    connect_function: Dial = request.param
    return connect_function


def test_a_watch_continues_across_restarts_without_a_gap_or_a_duplicate(etcd: EtcdServer, dial: Dial) -> None:
    async def scenario() -> None:
        seen: list[int] = []
        async with dial(etcd.client_url) as client, client.watch("k", prefix=True) as watch:
            for round_number in range(3):
                for number in range(10):
                    await client.put("k", f"{round_number * 10 + number}")
                if round_number == 1:
                    os.kill(etcd.child.pid, signal.SIGKILL)
                await asyncio.to_thread(etcd.restart)
            await client.put("k", "end")
            async for response in watch:
                seen += [event.kv.mod_revision for event in response.events]
                if response.events[-1].kv.value == b"end":
                    break
        assert seen == list(range(2, 33))

    asyncio.run(scenario())


def test_a_watch_raises_if_its_history_was_compacted_while_it_was_disconnected(etcd: EtcdServer, dial: Dial) -> None:
    async def scenario() -> None:
        async with dial(etcd.client_url) as client:
            async with client.watch("k", start_revision=2) as watch:
                await client.put("k", "1")
                assert len((await anext(watch)).events) == 1
                watch._stream = None  # Simulates a lost connection.
                for number in range(5):
                    await client.put("k", str(number))
                last = (await client.get("k")).header.revision
                await client.compact(last)
                with pytest.raises(WatchCompacted) as caught:
                    await anext(watch)
            assert caught.value.compact_revision == last

    asyncio.run(scenario())


def test_reads_and_unsent_writes_fail_over_to_the_next_endpoint(etcd: EtcdServer, dial: Dial) -> None:
    async def scenario() -> None:
        unreachable = f"http://127.0.0.1:{free_port()}"
        async with dial([unreachable, etcd.client_url]) as client:
            assert (await client.get("k")).count == 0
        async with dial([unreachable, etcd.client_url]) as client:
            await client.put("k", "v")
        async with dial(unreachable, timeout_s=1) as client:
            with pytest.raises(EtcdError):
                await client.get("k")

    asyncio.run(scenario())


def test_a_lease_is_kept_alive_over_a_restart(etcd: EtcdServer, dial: Dial) -> None:
    async def scenario() -> None:
        async with dial(etcd.client_url) as client, client.lease(60) as kept:
            await client.put("k", "v", lease=kept.lease_id)
            await asyncio.to_thread(etcd.restart)
            await until_renewed(client, kept.lease_id)
            assert (await client.get("k")).count == 1

    asyncio.run(scenario())


def test_concurrent_writes_pass_a_silent_first_endpoint(etcd: EtcdServer, dial: Dial) -> None:
    """The first endpoint accepts connections and sends nothing, like a frozen process. The calls have no timeout."""

    async def scenario(port: int) -> None:
        async with asyncio.timeout(60), dial([f"127.0.0.1:{port}", etcd.client_url]) as client:
            await asyncio.gather(client.put("a", "1"), client.put("b", "2"))
            assert (await client.get("a", range_end="c")).count == 2

    with socket.create_server(("127.0.0.1", 0)) as silent:
        asyncio.run(scenario(silent.getsockname()[1]))
