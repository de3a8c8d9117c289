"""What one connection has done so far, for `cons`, `stat` and the sums of the server. Source: ZooKeeper ServerCnxn."""

from __future__ import annotations

from typing import Final, final

NO_OPCODE: Final = 0
"""Stands for a connection that has asked nothing yet; no request has it."""


@final
class ConnectionCounts:
    """Latencies are milliseconds from reading a request to queueing its answer; `last_response_ms` is monotonic."""

    __slots__ = (
        "last_latency_ms",
        "last_opcode",
        "last_response_ms",
        "last_xid",
        "last_zxid",
        "latency_max_ms",
        "latency_total_ms",
        "received_bytes",
        "received_count",
        "sent_count",
    )

    def __init__(self) -> None:
        self.received_bytes = 0
        self.received_count = 0
        self.sent_count = 0
        self.last_opcode = NO_OPCODE
        self.last_xid = -1
        self.last_zxid = -1
        self.last_response_ms = 0
        self.last_latency_ms = 0
        self.latency_max_ms = 0
        self.latency_total_ms = 0

    def note_bytes(self, count: int) -> None:
        self.received_bytes += count

    def note_received(self, count: int) -> None:
        """Frames, and four-letter words."""
        self.received_count += count

    def note_sent(self, count: int) -> None:
        self.sent_count += count

    def note_answered(self, xid: int, opcode: int, zxid: int, now_ms: int) -> None:
        """The last request of a batch."""
        if xid >= 0:
            self.last_xid = xid  # a ping's and its like leave that of the last real operation, as in ZooKeeper
        self.last_opcode = opcode
        self.last_zxid = zxid
        self.last_response_ms = now_ms

    def note_applied(self, zxid: int, latency_ms: int) -> None:
        """An answer that waited for the store."""
        self.last_zxid = zxid
        self.note_latency(latency_ms)

    def note_latency(self, latency_ms: int) -> None:
        """One answered request, or several that took no time to speak of."""
        self.last_latency_ms = latency_ms
        self.latency_total_ms += latency_ms
        if latency_ms > self.latency_max_ms:
            self.latency_max_ms = latency_ms

    def reset(self) -> None:
        """`crst`: all but the bytes, which no word shows."""
        self.received_count = 0
        self.sent_count = 0
        self.last_opcode = NO_OPCODE
        self.last_xid = -1
        self.last_zxid = -1
        self.last_response_ms = 0
        self.last_latency_ms = 0
        self.latency_max_ms = 0
        self.latency_total_ms = 0
