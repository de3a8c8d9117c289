"""Metrics of the connections to the other members, under etcd's names and labels.

Source: etcd server/etcdserver/api/rafthttp/metrics.go. The byte counts are those of etcdcore's own peer protocol.
"""

from collections.abc import Iterator
from typing import Final

from etcdcore.member.member import Member
from etcdcore.prometheus import Family, histogram, labelled
from etcdcore.transport.transport import PeerTransport

_COUNTERS: Final = (
    ("peer_sent_bytes_total", "To", "Bytes written to each peer, snapshots included.", "sent_bytes"),
    ("peer_received_bytes_total", "From", "Bytes read from each peer, snapshots included.", "received_bytes"),
    (
        "peer_sent_failures_total",
        "To",
        "Raft messages dropped: the peer was disconnected or its queue full.",
        "sent_failures",
    ),
    (
        "peer_received_failures_total",
        "From",
        "Connections from a peer closed for undecodable input.",
        "received_failures",
    ),
    ("snapshot_send_success", "To", "Snapshots delivered to each peer.", "snapshot_sends"),
    ("snapshot_send_failures", "To", "Snapshot transfers to each peer that failed.", "snapshot_send_failures"),
    ("snapshot_receive_success", "From", "Snapshots that arrived complete from each peer.", "snapshot_receives"),
    (
        "snapshot_receive_failures",
        "From",
        "Snapshot transfers from each peer that failed.",
        "snapshot_receive_failures",
    ),
)
_ALWAYS_PRESENT: Final = ("sent_bytes", "received_bytes")
"""The counters that are reported for every peer even while they are 0.

As in etcd, the other per-peer counters appear only when they exceed 0.
"""


def peer_families(member: Member, transport: PeerTransport | None) -> Iterator[Family]:
    """Yields the `etcd_network_*` metrics, which describe this member's connections to the other members.

    If `transport` is None, there are no connections, and only the metric `etcd_network_known_peers` has values.
    """
    own_id = f"{member.member_id:x}"
    members = member.admin_state.members
    known = dict.fromkeys(sorted(members.members), 1) | dict.fromkeys(sorted(members.removed), 0)
    yield labelled(
        "etcd_network_known_peers",
        "gauge",
        "1 for each current member, 0 for each removed one.",
        [({"Local": own_id, "Remote": f"{member_id:x}"}, is_known) for member_id, is_known in known.items()],
    )
    counts = {} if transport is None else transport.counts()
    for name, label, help_text, field in _COUNTERS:
        values = [(f"{member_id:x}", int(getattr(counted, field))) for member_id, counted in counts.items()]
        samples = [({label: shown}, value) for shown, value in values if value or field in _ALWAYS_PRESENT]
        yield labelled(f"etcd_network_{name}", "counter", help_text, samples)
    times = [({"To": f"{member_id:x}"}, counted.round_trip_s) for member_id, counted in counts.items()]
    yield histogram(
        "etcd_network_peer_round_trip_time_seconds", "Seconds from a ping to a peer until its reply.", times
    )
    active = () if transport is None else transport.active()
    for name, kind, help_text, numbers in (
        (
            "active_peers",
            "gauge",
            "1 for each peer that this member is connected to, else 0.",
            {member_id: int(member_id in active) for member_id in counts},
        ),
        (
            "disconnected_peers_total",
            "counter",
            "Times that this member lost its connection to each peer.",
            {member_id: counted.disconnected for member_id, counted in counts.items() if counted.disconnected},
        ),
    ):
        samples = [({"Local": own_id, "Remote": f"{member_id:x}"}, number) for member_id, number in numbers.items()]
        yield labelled(f"etcd_network_{name}", kind, help_text, samples)
