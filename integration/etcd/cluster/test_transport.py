"""Tests the peer transport on real sockets: delivery, lost connections, admission of peers and snapshots."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import AsyncExitStack
from functools import wraps
from pathlib import Path
from typing import ParamSpec

import pytest
import structlog
import uvloop

from etcdcore.apply.members import ClusterMember
from etcdcore.config.settings import TlsConfig
from etcdcore.raft.messages import MSG_SNAPSHOT, ConfState, Message, Snapshot, SnapshotMeta
from etcdcore.snapshot.ports import SnapshotBroken, SnapshotPort, SnapshotSink, SnapshotSource
from etcdcore.tls.certificates import self_signed
from etcdcore.transport.dialer import Dialer
from etcdcore.transport.hello import PREFACE, Answer, encode_answer
from etcdcore.transport.outgoing import WAITING_BYTES_MAX
from etcdcore.types import LogIndex, MemberId, Term
from integration.etcd.cluster.endpoints import Endpoint, append, heartbeat
from integration.etcd.cluster.relay import Relay
from tests.certificates import Authority
from tests.waiting import until

Arguments = ParamSpec("Arguments")


def on_uvloop(test: Callable[Arguments, Coroutine[object, object, None]]) -> Callable[Arguments, None]:
    """Runs an async test on uvloop, as servers do."""

    @wraps(test)
    def run(*args: Arguments.args, **kwargs: Arguments.kwargs) -> None:
        uvloop.run(test(*args, **kwargs))

    return run


@on_uvloop
async def test_messages_arrive_in_order_and_a_stalled_peer_blocks_no_other() -> None:
    """When the stalled peer's bounded queue is full, the transport reports that peer as unreachable."""
    a, b, stalled = Endpoint(1), Endpoint(2), Endpoint(3)

    async def answer_and_stop_reading(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(len(PREFACE))
        writer.write(encode_answer(Answer(1)))
        writer.transport.pause_reading()

    server = await asyncio.start_server(answer_and_stop_reading, "127.0.0.1", int(stalled.url.rpartition(":")[2]))
    a.set_peers(b, stalled)
    b.set_peers(a)
    async with a.served(), b.served():
        await until(lambda: a.transport.active() == [2, 3] and b.transport.active() == [1], what="all are connected")
        size = 4 << 20
        count = WAITING_BYTES_MAX // size + 4
        sent = [append(a, b, index, size) for index in range(1, count)]
        for index, message in enumerate(sent, 1):
            a.transport.send([message, append(a, stalled, index, size)])
            await until(lambda: len(b.messages) == index, what="the healthy peer receives it")  # noqa: B023  # awaited here
        assert b.messages == sent
        await until(lambda: a.unreachable == [3] * len(a.unreachable) != [], what="the stalled one is reported")
        a.transport.send([heartbeat(a, b, 9)])
        await until(lambda: len(b.messages) == count, what="heartbeats too")
        counts = b.transport.counts()[1]
        assert counts.received_bytes > size * (count - 1)
    server.close()


@on_uvloop
async def test_data_arrives_once_and_in_order_between_losses_that_both_sides_report() -> None:
    a, b = Endpoint(1), Endpoint(2)
    async with Relay(a.url) as to_a, Relay(b.url) as to_b, a.served(), b.served():
        real = a.url, b.url
        a.url, b.url = to_a.url, to_b.url
        a.set_peers(b)
        b.set_peers(a)
        a.url, b.url = real
        given: dict[int, list[int]] = {1: [], 2: []}
        number = 0
        for relay in (to_a, to_b, to_b, to_a, None):
            losses = [sum(kind == "lost" for kind, _, _ in one.events) for one in (a, b)]
            received = len(a.data()), len(b.data())

            def both_received(before: tuple[int, int] = received) -> bool:
                nonlocal number
                for sender, target in ((a, b), (b, a)):
                    number += 1
                    if sender.transport.send_data(MemberId(target.member_id), b"%d" % number):
                        given[sender.member_id].append(number)
                return len(a.data()) > before[0] + 20 and len(b.data()) > before[1] + 20

            await until(both_received, what="data goes both ways")
            if relay is not None:
                relay.disconnect()
                for one, before in zip((a, b), losses, strict=True):
                    await until(
                        lambda: [kind for kind, _, _ in one.events].count("lost") > before,  # noqa: B023
                        what="the loss is reported",
                    )
        for receiver, sender in ((a, b), (b, a)):
            numbers = given[sender.member_id]
            last = -1
            is_new = True
            for kind, _, data in receiver.events:
                if kind == "lost":
                    is_new = True
                    continue
                position = numbers.index(int(data))
                assert position == last + 1 or (is_new and position > last), "a gap without a loss, or a repetition"
                last, is_new = position, False


@on_uvloop
async def test_a_peer_that_does_not_belong_is_refused_and_both_sides_log_why() -> None:
    """Covers a wrong --initial-cluster, a removed member, another member's URL and an older incarnation."""
    own, friend = Endpoint(1), Endpoint(2, started=9)
    own.removed_ids = {4}
    own.set_peers(friend)
    friend.set_peers(own)
    wrong_url = Endpoint(5)
    strangers = {
        "cluster ID mismatch": Endpoint(3, cluster_id=0xD),
        "permanently removed": Endpoint(4),
        "wants 63 at a peer URL of 1": wrong_url,
        "an older incarnation of the member 2": Endpoint(2, started=8),
    }
    async with AsyncExitStack() as stack:
        await stack.enter_async_context(own.served())
        await stack.enter_async_context(friend.served())
        await until(lambda: friend.transport.active() == [1], what="the known peer is admitted")
        with structlog.testing.capture_logs() as lines:
            for stranger in strangers.values():
                if stranger is wrong_url:
                    stranger.set_peers(Endpoint(0x63, url=own.url))
                else:
                    stranger.set_peers(own)
                await stack.enter_async_context(stranger.served())
            for words in strangers:
                for key in ("error", "reason"):  # The dialer logs "error", and the listener logs "reason".
                    await until(lambda: any(words in str(line.get(key)) for line in lines), what=f"{key}: {words}")  # noqa: B023
        assert ("removed", 0, b"") in strangers["permanently removed"].events
        assert own.transport.active() == [2]


@on_uvloop
async def test_an_unknown_member_is_answered_at_the_urls_that_it_announces() -> None:
    """A new member may become the leader before a peer has received the log entry that adds that member."""
    a, b = Endpoint(1), Endpoint(2)
    a.set_peers(b)
    async with a.served(), b.served():
        await until(lambda: b.transport.active() == [1], what="the peer calls back")
        b.transport.send([heartbeat(b, a)])
        await until(lambda: len(a.messages) == 1, what="and answers")


@on_uvloop
async def test_a_connection_outlives_a_change_of_the_peers_urls() -> None:
    a, b = Endpoint(1), Endpoint(2)
    a.set_peers(b)
    b.set_peers(a)
    async with a.served(), b.served():
        await until(lambda: bool(a.transport.active() and b.transport.active()), what="both are connected")
        a.set_peers(Endpoint(2))  # Nothing listens on this new port.
        a.transport.send([heartbeat(a, b)])
        await until(lambda: len(b.messages) == 1, what="a message arrives")
        assert not a.events and not b.events and not a.unreachable


@on_uvloop
async def test_invalid_peer_urls_do_not_affect_other_peers() -> None:
    """`member update` accepts any text as a URL. A URL that could crash one member would crash every member."""
    a, b = Endpoint(1), Endpoint(2)
    b.set_peers(a)
    a.set_peers(b)
    urls = ("", "http://..:1", f"http://{'x' * 70}.org:1", "https://:1", "unix://\0", "http://a:99999", "nonsense")
    for member_id, url in enumerate(urls, 3):
        a.known.append(ClusterMember(member_id, "", (url,), (), False))
    async with a.served(), b.served():
        with structlog.testing.capture_logs() as lines:
            await until(
                lambda: len({line["url"] for line in lines if "url" in line}) >= len(urls), what="each is tried"
            )
        await until(lambda: a.transport.active() == [2], what="the one that is there is reached")


def _mutual_tls(folder: Path) -> TlsConfig:
    authority = Authority(folder)
    pair = authority.issue("peer", "peer", ("127.0.0.1",))
    return TlsConfig(pair.cert_file, pair.key_file, authority.ca_file, client_cert_auth=True)


@pytest.mark.parametrize("kind", ["certificates", "auto", "unix"])
@on_uvloop
async def test_peers_connect_over_tls_and_unix_sockets(kind: str, tmp_path: Path) -> None:
    if kind == "unix":
        pair = [Endpoint(member_id, url=f"unix://{tmp_path}/{member_id}") for member_id in (1, 2)]
    else:
        auto = TlsConfig(auto_tls=True)
        configs = [
            _mutual_tls(tmp_path) if kind == "certificates" else self_signed(tmp_path / name, ("127.0.0.1",), auto)
            for name in ("a", "b")
        ]
        # Either one CA signs both certificates, or both are self-signed.
        pair = [Endpoint(1, tls=configs[0]), Endpoint(2, tls=configs[0] if kind == "certificates" else configs[1])]
    a, b = pair
    a.set_peers(b)
    b.set_peers(a)
    async with a.served(), b.served():
        await until(lambda: bool(a.transport.active() and b.transport.active()), what="both are connected")
        a.transport.send([append(a, b, 1, 1 << 20)])
        await until(lambda: len(b.messages) == 1, what="an append arrives")


@on_uvloop
async def test_an_untrusted_certificate_is_named_in_the_dialers_error(tmp_path: Path) -> None:
    auto = TlsConfig(auto_tls=True)
    trusting = _mutual_tls(tmp_path)
    other = Endpoint(2, tls=self_signed(tmp_path / "other", ("127.0.0.1",), auto))
    async with other.served():
        with pytest.raises(OSError, match=r"^\[SSL: CERTIFICATE_VERIFY_FAILED\]"):
            await Dialer(trusting).open(other.url, asyncio.Protocol())


STATE = bytes(range(256)) * 8192


class Source(SnapshotSource):
    def __init__(self, message: Message, snapshots: Snapshots) -> None:
        self._message = message
        self._snapshots = snapshots

    @property
    def message(self) -> Message:
        return self._message

    async def read(self, offset: int, bytes_max: int) -> bytes:
        if self._snapshots.breaks and offset > len(STATE) // 2:
            self._snapshots.breaks -= 1
            raise SnapshotBroken("planned")
        # Several chunks per read, and the last one is short.
        return STATE[offset : offset + min(bytes_max, len(STATE) // 3)]

    def close(self) -> None:
        self._snapshots.closed += 1


class Sink(SnapshotSink):
    def __init__(self, snapshots: Snapshots) -> None:
        self._snapshots = snapshots

    @property
    def offset(self) -> int:
        return len(self._snapshots.received)

    async def write(self, data: bytes) -> None:
        self._snapshots.received += data

    async def finish(self) -> None:
        self._snapshots.finished += 1

    def close(self) -> None:
        self._snapshots.closed += 1


class Snapshots(SnapshotPort):
    """A stub that both sends and receives snapshots. Its content is STATE."""

    def __init__(self) -> None:
        self.received = b""
        self.breaks = 0
        self.finished = 0
        self.closed = 0
        self.has_space = True

    def open_source(self, message: Message) -> SnapshotSource | None:
        return Source(message, self)

    def open_sink(self, message: Message) -> SnapshotSink | None:
        return Sink(self) if self.has_space else None


@on_uvloop
async def test_a_snapshot_arrives_before_its_message_and_resumes_after_a_break() -> None:
    here, there = Snapshots(), Snapshots()
    a, b = Endpoint(1, snapshots=here), Endpoint(2, snapshots=there)
    a.set_peers(b)
    b.set_peers(a)
    meta = SnapshotMeta(LogIndex(7), Term(1), ConfState((MemberId(1), MemberId(2))))
    message = Message(MSG_SNAPSHOT, MemberId(2), MemberId(1), Term(1), snapshot=Snapshot(meta))

    async def send() -> bool:
        count = len(a.snapshot_outcomes)
        a.transport.send([message])
        await until(lambda: len(a.snapshot_outcomes) > count, what="the outcome is reported")
        return a.snapshot_outcomes[-1][1]

    async with a.served(), b.served():
        await until(lambda: a.transport.active() == [2], what="a is connected")
        there.has_space = False
        assert not await send()
        there.has_space, here.breaks = True, 1
        assert not await send()
        await until(lambda: there.closed == 1, what="the receiver sees the break")
        assert 0 < len(there.received) < len(STATE) and not there.finished and not b.messages
        assert await send()
        assert (there.received, there.finished, b.messages) == (STATE, 1, [message])
        assert here.closed == 3 and there.closed == 2
        counts = a.transport.counts()[2], b.transport.counts()[1]
        assert (counts[0].snapshot_sends, counts[0].snapshot_send_failures) == (1, 2)
        assert (counts[1].snapshot_receives, counts[1].snapshot_receive_failures) == (1, 2)
