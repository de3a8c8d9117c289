"""The framing of a peer connection after the handshake.

A connection carries records (Raft messages, application data, pings) at two priorities, called lanes: urgent and bulk.

    frame:  payload length u32 BE | lane u8 | CRC-32C of the payload u32 | payload
    record: body length u32 BE | kind u8 | body

The concatenated payloads of a lane form a sequence of records. A long record spans several frames, and frames of the
other lane may come between them. So an urgent record waits for one frame at most. Example: an append of 100 kB and a
heartbeat right after it are sent as bulk (64 KiB), urgent, bulk (the rest).

Invariants:
1. Malformed input raises DecodeError, never another exception.
2. Memory is allocated for received bytes, never for an announced length.
3. The records of one lane arrive in the order in which they were added.
"""

from collections import deque
from struct import Struct
from typing import Final, final

from google_crc32c import extend

from etcdcore.errors import DecodeError

URGENT: Final = 0
BULK: Final = 1

# Kinds of records.
MESSAGE: Final = 1
"""The type code of a record that carries one Raft message."""
DATA: Final = 2
"""The type code of a record that carries application data rather than a Raft message.

Layout: sequence number of a connection u64 | data. The receiver compares the number with that of its own current
connection to the sender, and discards the data if they differ (see `outgoing.LINK`).
"""
PING: Final = 3
"""The type code of a record with eight bytes that the receiver must echo."""
PONG: Final = 4
"""The type code of a record that echoes the bytes of a PING."""

FRAME_BYTES_MAX: Final = 65_536
"""The limit on a frame's payload. At 100 Mbit/s a heartbeat waits 5 ms for a full frame."""
RECORD_BYTES_MAX: Final = 256 << 20
"""The limit on a record's size. The largest configurable request and the largest Raft message each fit."""

FRAME_HEAD: Final = Struct(">IBI")
RECORD_HEAD: Final = Struct(">IB")


@final
class _Lane:
    """The queue of unsent bytes of one priority, urgent or bulk. The queued byte strings are not joined until sent."""

    __slots__ = ("_offset", "_pieces", "byte_count", "number")

    def __init__(self, number: int) -> None:
        self.number: Final = number
        self.byte_count = 0
        self._pieces: Final[deque[bytes]] = deque()
        self._offset = 0
        """The offset of the first unsent byte in the byte string at the head of the queue."""

    def add(self, piece: bytes) -> None:
        self._pieces.append(piece)
        self.byte_count += len(piece)

    def take(self, bytes_max: int) -> bytes:
        pieces = self._pieces
        if self.byte_count <= bytes_max and not self._offset:
            data = b"".join(pieces)
            pieces.clear()
            self.byte_count = 0
            return data
        taken: list[bytes] = []
        remaining = bytes_max
        while remaining and pieces:
            piece = pieces[0]
            end = min(len(piece), self._offset + remaining)
            part = piece[self._offset : end]
            taken.append(part)
            remaining -= len(part)
            if end == len(piece):
                pieces.popleft()
                end = 0
            self._offset = end
        self.byte_count -= bytes_max - remaining
        return b"".join(taken)


@final
class Outbox:
    """The unsent records of one connection. `take_frame` returns them frame by frame, urgent records first."""

    __slots__ = ("_bulk", "_urgent")

    def __init__(self) -> None:
        self._urgent: Final = _Lane(URGENT)
        self._bulk: Final = _Lane(BULK)

    def add(self, lane: int, kind: int, head: bytes, body: bytes = b"") -> None:
        """Queues a record with the content `head + body`, at the priority `lane` (URGENT or BULK).

        `body` is not copied, so that several connections can share it.
        """
        into = self._urgent if lane == URGENT else self._bulk
        into.add(RECORD_HEAD.pack(len(head) + len(body), kind) + head)
        if body:
            into.add(body)

    def waiting_bytes(self, lane: int) -> int:
        return self._urgent.byte_count if lane == URGENT else self._bulk.byte_count

    def take_frame(self) -> bytes:
        """Returns the next frame, or empty bytes if nothing is queued."""
        lane = self._urgent if self._urgent.byte_count else self._bulk
        if not lane.byte_count:
            return b""
        payload = lane.take(FRAME_BYTES_MAX)
        return FRAME_HEAD.pack(len(payload), lane.number, extend(0, payload)) + payload


@final
class _Assembly:
    """Reassembles the records of one priority, urgent or bulk, from the frames that carry them."""

    __slots__ = ("_have", "_need", "_pieces")

    def __init__(self) -> None:
        self._pieces: list[bytes] = []
        self._have = 0
        self._need = RECORD_HEAD.size

    def receive(self, payload: bytes, records: list[tuple[int, bytes]]) -> None:
        self._pieces.append(payload)
        self._have += len(payload)
        if self._have < self._need:
            return
        data = payload if len(self._pieces) == 1 else b"".join(self._pieces)
        start = 0
        head_bytes = RECORD_HEAD.size
        need = head_bytes
        while len(data) - start >= head_bytes:
            head: tuple[int, int] = RECORD_HEAD.unpack_from(data, start)
            length, kind = head
            if length > RECORD_BYTES_MAX:
                raise DecodeError(f"expected a record of {RECORD_BYTES_MAX} bytes at most, got one of {length}")
            need = head_bytes + length
            if len(data) - start < need:
                break
            records.append((kind, data[start + head_bytes : start + need]))
            start += need
            need = head_bytes
        rest = data[start:]
        self._pieces = [rest] if rest else []
        self._have = len(rest)
        self._need = need


@final
class FrameReader:
    """Decodes the bytes of one connection into (kind, body) records."""

    __slots__ = ("_bulk", "_rest", "_urgent")

    def __init__(self) -> None:
        self._rest = b""
        self._urgent: Final = _Assembly()
        self._bulk: Final = _Assembly()

    def receive_bytes(self, data: bytes) -> list[tuple[int, bytes]]:
        """Consumes received bytes, and returns (kind, body) for each record that is now complete.

        Raises DecodeError, after which the connection must be closed.
        """
        if self._rest:
            data = self._rest + data
        records: list[tuple[int, bytes]] = []
        start = 0
        head_bytes = FRAME_HEAD.size
        while len(data) - start >= head_bytes:
            head: tuple[int, int, int] = FRAME_HEAD.unpack_from(data, start)
            length, lane, expected = head
            if not 0 < length <= FRAME_BYTES_MAX or lane > BULK:
                raise DecodeError(f"expected a frame of 1..{FRAME_BYTES_MAX} bytes, got {length} for lane {lane}")
            end = start + head_bytes + length
            if len(data) < end:
                break
            payload = data[start + head_bytes : end]
            checksum: int = extend(0, payload)
            if checksum != expected:
                raise DecodeError(f"a frame of {length} bytes has a wrong checksum")
            (self._urgent if lane == URGENT else self._bulk).receive(payload, records)
            start = end
        self._rest = data[start:]
        return records
