"""The peer protocol: the connections between members, and the messages, data and snapshots that they carry.

Each member dials every other member. A member sends on the connections that it has opened, and receives on those that
its peers have opened. So two members never have to agree on which of two connections to keep.

    PeerTransport.send -> Peer -> OutgoingLink -> (network) -> IncomingLink -> PeerInbox.messages_received

Start with `transport`. `peer` manages one other member, `outgoing` and `incoming` are the two ends of a connection, and
`snapshot_transfer` uses separate connections. `hello`, `frames` and `batches` define the wire format. May import rpc,
member, snapshot, tls and the layers below them.

Invariants:
1. Nothing blocks and every queue is bounded. Beyond a bound, messages are dropped and the peer is reported unreachable.
2. A slow or dead peer does not delay the others: each has its own queue and connections.
3. Heartbeats, votes and responses overtake appends and data. Appends never overtake each other.
4. No message is accepted before the handshake has confirmed the cluster id and both member ids.
"""
