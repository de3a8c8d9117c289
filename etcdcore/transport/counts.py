"""Per-peer statistics, named after etcd's metrics."""

from typing import Final, final

from etcdcore.statistics import Histogram, exponential_bounds


@final
class PeerCounts:
    """The traffic and failure counters of one peer, since this member learned of it."""

    __slots__ = (
        "disconnected",
        "received_bytes",
        "received_failures",
        "round_trip_s",
        "sent_bytes",
        "sent_failures",
        "snapshot_receive_failures",
        "snapshot_receives",
        "snapshot_send_failures",
        "snapshot_sends",
    )

    def __init__(self) -> None:
        self.sent_bytes = 0
        self.received_bytes = 0
        self.sent_failures = 0
        """Messages dropped because the peer was disconnected or its queue was full."""
        self.received_failures = 0
        """Connections closed because of malformed data."""
        self.disconnected = 0
        self.round_trip_s: Final = Histogram(exponential_bounds(0.0001, 2.0, 16))
        self.snapshot_sends = 0
        self.snapshot_send_failures = 0
        self.snapshot_receives = 0
        self.snapshot_receive_failures = 0
