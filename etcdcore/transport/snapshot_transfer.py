"""Transfers each snapshot on its own connection, so that TCP does the flow control and heartbeats are not delayed.

After the handshake:

    sender   -> length u32 | Raft's snapshot message
    receiver -> status u8 | offset u64 | length u32 | text         how many bytes it already has, or a refusal
    sender   -> length u32 | CRC-32C u32 | piece, ..., length 0    the snapshot from that offset on
    receiver -> a second status, once the snapshot is durable and passed to Raft

A broken connection counts as an undelivered snapshot. Raft then retries, and the transfer resumes at the receiver's
offset.
"""

import asyncio
from struct import Struct
from typing import Final, final

from google_crc32c import extend

from etcdcore.errors import DecodeError
from etcdcore.logs.logger import get_logger
from etcdcore.raft.encoding import decode_message, encode_message
from etcdcore.raft.messages import Message
from etcdcore.snapshot.ports import SnapshotBroken, SnapshotSink, SnapshotSource
from etcdcore.transport.dialer import Dialer
from etcdcore.transport.frames import RECORD_BYTES_MAX
from etcdcore.transport.hello import FOR_SNAPSHOT, LENGTH, decode_answer, encode_hello
from etcdcore.transport.own_member import OwnMember
from etcdcore.transport.peer import Peer

_log = get_logger()

PIECE_BYTES: Final = 262_144
READ_BYTES_MAX: Final = 16 * PIECE_BYTES
"""The maximum size of one read from the snapshot file.

Reads are large so that few are needed. Awaiting one costs several event-loop iterations, which are slow on a busy
leader.
"""
STALL_TIMEOUT_S: Final = 30.0
"""A transfer is aborted after this long without progress."""
FINISH_TIMEOUT_S: Final = 600.0
"""The time that the receiver may take to check, sync and load the whole state."""
_STATUS: Final = Struct(">BQI")
_PIECE: Final = Struct(">II")
_OK: Final = 0
_REFUSED: Final = 1


@final
class SnapshotTransfers:
    """Sends and receives one member's snapshots. Each transfer is a task that logs its failures instead of raising."""

    def __init__(self, own: OwnMember, dialer: Dialer) -> None:
        self._own: Final = own
        self._dialer: Final = dialer

    async def send(self, peer: Peer, message: Message) -> None:
        """Sends the snapshot that Raft's message asks for, and reports the outcome to the member."""
        snapshots = self._own.snapshots
        source = None if snapshots is None else snapshots.open_source(message)
        if source is None:
            self._own.snapshot_sent(peer.member_id, False)
            return
        names = {"remote-peer-id": f"{peer.member_id:x}", "snapshot-index": _index_of(source.message)}
        _log.info("sending database snapshot", **names)
        is_delivered = False
        try:
            sent_bytes = await self._send_to(peer, source)
            is_delivered = True
            peer.counts.snapshot_sends += 1
            _log.info("sent database snapshot", **names, bytes=sent_bytes)
        except (OSError, EOFError, SnapshotBroken, DecodeError) as error:  # A timeout is an OSError.
            peer.counts.snapshot_send_failures += 1
            _log.warning("snapshot transfer to peer failed", **names, error=_describe(error))
        finally:
            source.close()
            self._own.snapshot_sent(peer.member_id, is_delivered)

    async def _send_to(self, peer: Peer, source: SnapshotSource) -> int:
        reader = asyncio.StreamReader(PIECE_BYTES)
        protocol = asyncio.StreamReaderProtocol(reader)
        transport = await self._dialer.open(peer.url, protocol)
        writer = asyncio.StreamWriter(transport, protocol, reader, asyncio.get_running_loop())
        peer.transfers.add(transport)
        try:
            if not peer.is_active:
                raise ConnectionAbortedError("the connection to the peer was lost")
            await _greet(reader, writer, peer)
            head = encode_message(source.message)
            _write(writer, LENGTH.pack(len(head)) + head)
            start = offset = await _read_status(reader, STALL_TIMEOUT_S)
            while data := await source.read(offset, READ_BYTES_MAX):
                offset += len(data)
                peer.counts.sent_bytes += len(data)
                await _write_pieces(writer, data)
            _write(writer, _PIECE.pack(0, 0))
            await _read_status(reader, FINISH_TIMEOUT_S)
            return offset - start
        finally:
            peer.transfers.discard(transport)
            transport.abort()  # Closing would wait until a dead peer has taken the unsent pieces.

    async def receive(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, peer: Peer) -> None:
        """Receives a snapshot from `peer` and passes it to the local member. The handshake must already be done."""
        try:
            await self._receive_from(reader, writer, peer)
            peer.counts.snapshot_receives += 1
        except (OSError, EOFError, SnapshotBroken, DecodeError) as error:
            peer.counts.snapshot_receive_failures += 1
            text = _describe(error)
            _log.warning("snapshot transfer from peer failed", **_from(peer), error=text)
            if not writer.is_closing():
                _write_status(writer, _REFUSED, 0, text)
        finally:
            peer.transfers.discard(writer.transport)
            writer.close()

    async def _receive_from(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, peer: Peer) -> None:
        async with asyncio.timeout(STALL_TIMEOUT_S):
            length: int = LENGTH.unpack(await reader.readexactly(LENGTH.size))[0]
            if length > RECORD_BYTES_MAX:
                raise DecodeError(f"expected a message of {RECORD_BYTES_MAX} bytes at most, got one of {length}")
            message = decode_message(await reader.readexactly(length))
        snapshots = self._own.snapshots
        sink = None if snapshots is None else snapshots.open_sink(message)
        if sink is None:
            raise SnapshotBroken("the snapshot is not needed, or the disk has no space for it now")
        names = {**_from(peer), "incoming-snapshot-index": _index_of(message)}
        _log.info("receiving database snapshot", **names)
        started_s = asyncio.get_running_loop().time()
        try:
            _write_status(writer, _OK, sink.offset, "")
            received_bytes = await _fill(sink, reader, peer)
            await sink.finish()
            took_ms = int((asyncio.get_running_loop().time() - started_s) * 1000)
            _log.info("received and saved database snapshot", **names, bytes=received_bytes, took_ms=took_ms)
            self._own.messages_received([message])
            _write_status(writer, _OK, sink.offset, "")
        finally:
            sink.close()


def open_streams(transport: asyncio.Transport, data: bytes) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Wraps an accepted connection in asyncio streams. `data` holds the bytes already received after the handshake."""
    reader = asyncio.StreamReader(PIECE_BYTES)
    protocol = asyncio.StreamReaderProtocol(reader)
    transport.set_protocol(protocol)
    protocol.connection_made(transport)
    if data:
        reader.feed_data(data)
    return reader, asyncio.StreamWriter(transport, protocol, reader, asyncio.get_running_loop())


async def _greet(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, peer: Peer) -> None:
    """Performs the handshake on a connection that was opened to send a snapshot. Raises OSError if the peer refuses."""
    _write(writer, encode_hello(peer.hello(0, FOR_SNAPSHOT)))
    async with asyncio.timeout(STALL_TIMEOUT_S):
        length: int = LENGTH.unpack(await reader.readexactly(LENGTH.size))[0]
        answer = decode_answer(await reader.readexactly(min(length, PIECE_BYTES)))
    if answer.refusal:
        raise OSError(answer.refusal)


async def _write_pieces(writer: asyncio.StreamWriter, data: bytes) -> None:
    for start in range(0, len(data), PIECE_BYTES):
        piece = data[start : start + PIECE_BYTES]
        _write(writer, _PIECE.pack(len(piece), extend(0, piece)) + piece)
        async with asyncio.timeout(STALL_TIMEOUT_S):
            await writer.drain()


async def _fill(sink: SnapshotSink, reader: asyncio.StreamReader, peer: Peer) -> int:
    received_bytes = 0
    while True:
        async with asyncio.timeout(STALL_TIMEOUT_S):
            length: int
            expected: int
            length, expected = _PIECE.unpack(await reader.readexactly(_PIECE.size))
            if length > PIECE_BYTES:
                raise DecodeError(f"expected a piece of {PIECE_BYTES} bytes at most, got one of {length}")
            piece = await reader.readexactly(length)
        if not piece:
            return received_bytes
        if extend(0, piece) != expected:
            raise DecodeError("a piece of the snapshot has a wrong checksum")
        received_bytes += length
        peer.counts.received_bytes += length
        await sink.write(piece)


async def _read_status(reader: asyncio.StreamReader, timeout_s: float) -> int:
    """Reads the receiving member's status, and returns how many bytes of the snapshot that member already has.

    Raises SnapshotBroken if that member refuses the snapshot.
    """
    async with asyncio.timeout(timeout_s):
        status, offset, length = _STATUS.unpack(await reader.readexactly(_STATUS.size))
        if status not in (_OK, _REFUSED) or length > PIECE_BYTES:
            # A receiver of release 501a52c may answer a hello twice; the text of that length would never come.
            raise DecodeError(f"expected the receiver's status, got status {status} with a text of {length} bytes")
        text = await reader.readexactly(length)
    if status != _OK:
        raise SnapshotBroken(f"the receiver refused: {text.decode(errors='replace')}")
    return int(offset)


def _write_status(writer: asyncio.StreamWriter, status: int, offset: int, text: str) -> None:
    encoded = text.encode()
    _write(writer, _STATUS.pack(status, offset, len(encoded)) + encoded)


def _write(writer: asyncio.StreamWriter, data: bytes) -> None:
    """Writes to the stream. If the stream is closed, raises ConnectionResetError instead of uvloop's RuntimeError."""
    if writer.is_closing():
        raise ConnectionResetError("the peer has closed the connection")
    writer.write(data)


def _describe(error: Exception) -> str:
    if isinstance(error, EOFError):
        return "the peer has closed the connection; its log may name the cause"
    return str(error) or type(error).__name__


def _index_of(message: Message) -> int:
    return 0 if message.snapshot is None else message.snapshot.meta.index


def _from(peer: Peer) -> dict[str, object]:
    return {"remote-snapshot-sender-id": f"{peer.member_id:x}"}
