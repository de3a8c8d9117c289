"""The bytes of a connection between members, behind its hello.

frame:  payload length u32 BE | lane u8 | CRC-32C of the payload u32 | payload
record: body length u32 BE | kind u8 | body

The payloads of a lane, one after the other, are a row of records. A long record takes several frames, and frames of the
other lane come between them: so what is urgent waits for one frame at most. Example: an append of 100 kB and a
heartbeat that came right after it leave as bulk (64 KiB), urgent, bulk (the rest).

Invariants:
1. Bytes that are no frames raise DecodeError, never another exception.
2. Memory is taken for what has come, never for what a length announces.
3. Records of one lane arrive in the order in which they were added.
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
"""One message of raft."""
DATA: Final = 2
"""link id u64 | what a user of the member sends to one of the other member."""
PING: Final = 3
"""Eight bytes of the sender's..."""
PONG: Final = 4
"""...that come back."""

FRAME_BYTES_MAX: Final = 65_536
"""A payload has this size at most: at 100 Mbit/s a heartbeat waits for it for 5 ms."""
RECORD_BYTES_MAX: Final = 256 << 20
"""A log entry with one command of the greatest size that any flag allows, and more than raft puts into one message."""

FRAME_HEAD: Final = Struct(">IBI")
RECORD_HEAD: Final = Struct(">IB")


@final
class _Lane:
    """Bytes that wait, in the pieces in which they came."""

    __slots__ = ("_offset", "_pieces", "byte_count", "number")

    def __init__(self, number: int) -> None:
        self.number: Final = number
        self.byte_count = 0
        self._pieces: Final[deque[bytes]] = deque()
        self._offset = 0
        """What of the first piece has left already."""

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
    """What waits for one connection. `take_frame` gives it away piece by piece, the urgent lane first."""

    __slots__ = ("_bulk", "_urgent")

    def __init__(self) -> None:
        self._urgent: Final = _Lane(URGENT)
        self._bulk: Final = _Lane(BULK)

    def add(self, lane: int, kind: int, head: bytes, body: bytes = b"") -> None:
        """One record, whose body is in two parts: the second may be shared with other outboxes."""
        into = self._urgent if lane == URGENT else self._bulk
        into.add(RECORD_HEAD.pack(len(head) + len(body), kind) + head)
        if body:
            into.add(body)

    def waiting_bytes(self, lane: int) -> int:
        return self._urgent.byte_count if lane == URGENT else self._bulk.byte_count

    def take_frame(self) -> bytes:
        """Nothing if nothing waits."""
        lane = self._urgent if self._urgent.byte_count else self._bulk
        if not lane.byte_count:
            return b""
        payload = lane.take(FRAME_BYTES_MAX)
        return FRAME_HEAD.pack(len(payload), lane.number, extend(0, payload)) + payload


@final
class _Assembly:
    """One lane on the receiving side."""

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
    """Bytes of one connection to records: (kind, body)."""

    __slots__ = ("_bulk", "_rest", "_urgent")

    def __init__(self) -> None:
        self._rest = b""
        self._urgent: Final = _Assembly()
        self._bulk: Final = _Assembly()

    def receive_bytes(self, data: bytes) -> list[tuple[int, bytes]]:
        """The records that are whole now. Raises DecodeError; the connection is of no use then."""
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
                raise DecodeError(f"a frame of {length} bytes was damaged on its way")
            (self._urgent if lane == URGENT else self._bulk).receive(payload, records)
            start = end
        self._rest = data[start:]
        return records
