"""The counters of one connection, for `cons`, `stat` and the server's totals. Source: ZooKeeper ServerCnxn."""

from __future__ import annotations

from typing import Final, final

NO_OPCODE: Final = 0
"""The `last_opcode` of a connection that has sent no request yet."""


@final
class ConnectionCounts:
    """One connection's traffic, latencies and last operation.

    A latency is the time in milliseconds from reading a request to queueing its reply. `last_response_ms` is a reading
    of the monotonic clock, not a Unix time.
    """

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

    def record_bytes(self, count: int) -> None:
        self.received_bytes += count

    def record_received(self, count: int) -> None:
        """Counts received frames or four-letter words."""
        self.received_count += count

    def record_sent(self, count: int) -> None:
        self.sent_count += count

    def record_answered(self, xid: int, opcode: int, zxid: int, now_ms: int) -> None:
        """Records a request as the connection's last operation, which `cons` shows."""
        if xid >= 0:
            self.last_xid = xid  # As in ZooKeeper, special xids such as a ping's are not recorded.
        self.last_opcode = opcode
        self.last_zxid = zxid
        self.last_response_ms = now_ms

    def record_applied(self, zxid: int, latency_ms: int) -> None:
        """Records the zxid and latency of the reply to a write or a sync."""
        self.last_zxid = zxid
        self.record_latency(latency_ms)

    def record_latency(self, latency_ms: int) -> None:
        """Records one latency sample. A batch of reads that were answered together counts as one sample."""
        self.last_latency_ms = latency_ms
        self.latency_total_ms += latency_ms
        if latency_ms > self.latency_max_ms:
            self.latency_max_ms = latency_ms

    def reset(self) -> None:
        """Resets the counters for `crst`, except the received bytes, which no four-letter word shows."""
        self.received_count = 0
        self.sent_count = 0
        self.last_opcode = NO_OPCODE
        self.last_xid = -1
        self.last_zxid = -1
        self.last_response_ms = 0
        self.last_latency_ms = 0
        self.latency_max_ms = 0
        self.latency_total_ms = 0
