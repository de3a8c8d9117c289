"""Tests `H2Protocol` on a real socket. integration/etcd/http2 tests it with real clients."""

import asyncio
import socket
from typing import cast

from etcdcore.http2.codes import PREFACE
from etcdcore.http2.frames import SETTINGS_ACK, encode_settings
from etcdcore.http2.request_head import RequestHead
from etcdcore.http2.stream import Stream
from etcdcore.rpc.calls import MethodTable
from etcdcore.rpc.h2.protocol import H2Owner, H2Protocol, PlainExchange
from etcdcore.rpc.limits import RpcLimits


class Owner(H2Owner):
    """A fake server for a single connection. It sets `closed` when the connection closes."""

    def __init__(self) -> None:
        self.closed = asyncio.Event()

    def connection_opened(self, protocol: H2Protocol) -> None:
        self.closed.clear()

    def connection_closed(self, protocol: H2Protocol) -> None:
        self.closed.set()

    def open_exchange(self, protocol: H2Protocol, stream: Stream, head: RequestHead) -> PlainExchange:
        raise AssertionError("this test makes no plain HTTP request")


def test_go_away_succeeds_on_a_connection_that_the_client_has_just_closed() -> None:
    """The test uses asyncio's own event loop, whose transport raises an error in this case. uvloop's does not raise."""

    async def run() -> None:
        owner = Owner()
        opened: list[H2Protocol] = []

        def new_protocol() -> asyncio.BaseProtocol:
            opened.append(H2Protocol(owner, MethodTable(), RpcLimits(), "client", "", False))
            return cast(asyncio.BaseProtocol, opened[0])

        server = await asyncio.get_running_loop().create_server(new_protocol, "127.0.0.1", 0)
        client = socket.create_connection(server.sockets[0].getsockname())
        client.sendall(PREFACE + encode_settings([]))
        client.setblocking(False)
        greeting = b""
        async with asyncio.timeout(60):
            while SETTINGS_ACK not in greeting:
                greeting += await asyncio.get_running_loop().sock_recv(client, 1000)
        # The client closes normally. Its kernel answers our GOAWAY with a reset, so our shutdown finds no connection.
        client.close()
        opened[0].go_away()
        async with asyncio.timeout(60):
            await owner.closed.wait()
        server.close()

    asyncio.run(run())
