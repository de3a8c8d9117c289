"""Tests how a connection begins to carry a snapshot after the handshake, and how a transfer ends if the peer dies."""

import asyncio
import socket
from contextlib import AsyncExitStack

import pytest

from etcdcore.raft.encoding import encode_message
from etcdcore.raft.messages import MSG_SNAPSHOT, ConfState, Message, Snapshot, SnapshotMeta
from etcdcore.snapshot.ports import SnapshotPort, SnapshotSink, SnapshotSource
from etcdcore.transport import snapshot_transfer
from etcdcore.transport.hello import FOR_SNAPSHOT, LENGTH, Answer, Hello, encode_answer, encode_hello
from integration.etcd.cluster.endpoints import Endpoint
from integration.etcd.cluster.relay import Relay
from tests.unit.etcdcore.member.fakes import on_loop
from tests.waiting import until

MESSAGE = Message(MSG_SNAPSHOT, 2, 1, 1, snapshot=Snapshot(SnapshotMeta(7, 1, ConfState((1, 2)))))
HEAD = LENGTH.pack(len(encode_message(MESSAGE))) + encode_message(MESSAGE)
STATUS_FINE = bytes(13)


@pytest.fixture(autouse=True)
def _without_timeouts(monkeypatch):
    """Makes the timeouts very long, so that the test fails if a transfer can only end by a timeout."""
    monkeypatch.setattr(snapshot_transfer, "STALL_TIMEOUT_S", 3600)
    monkeypatch.setattr(snapshot_transfer, "FINISH_TIMEOUT_S", 3600)


class Store(SnapshotPort, SnapshotSource, SnapshotSink):
    """A fake store that sends and receives a small snapshot. `finish` blocks until `may_finish` is set."""

    message = MESSAGE
    offset = 0

    def __init__(self):
        self.is_finishing = False
        self.may_finish = asyncio.Event()

    def open_source(self, message):
        return self

    def open_sink(self, message):
        return self

    async def read(self, offset, bytes_max):
        return b"state"[offset:]

    async def write(self, data):
        assert data == b"state"

    async def finish(self):
        self.is_finishing = True
        await self.may_finish.wait()

    def close(self):
        pass


async def _accept_snapshot(receiver, stack):
    """Passes a new connection and its handshake message to the receiver.

    Returns both ends of the connection before the event loop has run anything else.
    """
    near, far = socket.socketpair()
    reader, writer = await asyncio.open_connection(sock=far)
    transport, _ = await asyncio.get_running_loop().connect_accepted_socket(asyncio.Protocol, near)
    stack.callback(writer.close)
    stack.callback(transport.abort)
    receiver.transport.take_over(transport, encode_hello(Hello(0xC, 1, 2, 1, 0, (), FOR_SNAPSHOT)))
    return transport, reader


@on_loop
async def test_data_that_follows_the_hello_at_once_belongs_to_the_snapshot():
    """Over TLS, snapshot data can arrive after the handshake message is read and before the receiving task starts."""
    receiver = Endpoint(2, snapshots=Store())
    async with receiver.served(), AsyncExitStack() as stack:
        transport, reader = await _accept_snapshot(receiver, stack)
        transport.get_protocol().data_received(HEAD)
        await reader.readexactly(LENGTH.unpack(await reader.readexactly(LENGTH.size))[0])
        assert await reader.readexactly(len(STATUS_FINE)) == STATUS_FINE, "and not a second answer to the hello"


@on_loop
async def test_a_connection_that_ends_right_after_its_hello_ends_the_transfer():
    receiver = Endpoint(2, snapshots=Store())
    async with receiver.served(), AsyncExitStack() as stack:
        transport, reader = await _accept_snapshot(receiver, stack)
        transport.get_protocol().eof_received()
        await until(
            lambda: receiver.transport.counts()[1].snapshot_receive_failures == 1, what="the transfer has failed"
        )
        assert b"the peer has closed the connection" in await reader.read()


@on_loop
async def test_a_sender_gives_up_at_once_on_a_receiver_that_answers_the_hello_twice():
    """A member of release 501a52c may answer the handshake twice."""

    async def answer(reader, writer):
        hello = await reader.read(4096)
        writer.write(encode_answer(Answer(1)) * (2 if FOR_SNAPSHOT.encode() in hello else 1))
        await reader.read()
        writer.close()

    sender, receiver = Endpoint(1, snapshots=Store()), Endpoint(2)
    sender.set_peers(receiver)
    async with await asyncio.start_server(answer, "127.0.0.1", int(receiver.url.rpartition(":")[2])), sender.served():
        await until(lambda: sender.transport.active() == [2], what="the sender is connected")
        sender.transport.send([MESSAGE])
        await until(lambda: sender.snapshot_outcomes == [(2, False)], what="the transfer has failed")


@on_loop
async def test_a_transfer_ends_when_its_receiver_falls_silent():
    """A machine that loses power closes no connection. Raft sends the member nothing until the transfer has ended."""
    store = Store()
    sender, receiver = Endpoint(1, snapshots=Store(), silence_s=1.0), Endpoint(2, snapshots=store)
    async with Relay(receiver.url) as relay, receiver.served(), sender.served():
        sender.set_peers(Endpoint(2, url=relay.url))

        def is_finishing():
            if len(sender.snapshot_outcomes) == len(sent) and not store.is_finishing:
                sent.append(MESSAGE)
                sender.transport.send([MESSAGE])
            return store.is_finishing

        sent = []
        await until(is_finishing, what="all of the state has arrived")
        for writer in relay._writers:
            writer.transport.pause_reading()
        await until(lambda: sender.snapshot_outcomes == [(2, False)] * len(sent), what="the transfer has failed")
