"""The peer protocol: the connections between members, and the messages, data and snapshots that they carry.

Each member dials every other member. A member sends on the connections that it has opened, and receives on those that
its peers have opened. So two members never have to agree on which of two connections to keep.

    PeerTransport.send -> Peer -> OutgoingLink -> (network) -> IncomingLink -> PeerInbox.messages_received

- `transport`: the set of peers and the routing of messages (start reading here)
- `peer`: the two connections with one other member
- `outgoing`, `incoming`: the two ends of a connection
- `snapshot_transfer`: the transfer of snapshots, on separate connections
- `hello`, `frames`, `batches`: the wire format

The package may import rpc, member, snapshot, tls and the layers below them.

Invariants:
1. Nothing blocks and every queue is bounded. Beyond a bound, messages are dropped and the peer is reported unreachable.
2. A slow or dead peer does not delay the others: each has its own queue and connections.
3. Heartbeats, votes and responses overtake appends and data. Appends never overtake each other.
4. No message is accepted before the handshake has confirmed the cluster id and both member ids.
"""
