"""Runs a server in an ensemble: forwarding to the leader, quorum loss and reconfig. Only `app` imports this package.

In reading order:
- `mode` builds the parts.
- A follower's write passes through `follower` and `link`, then through `peers` and `leader` on the leader, and through
  `feed` once it is committed.
- `touches` reports session activity to the leader, and `lease_close` ends sessions with very many ephemerals.
- `quorum_monitor` disconnects clients when the quorum is lost, and `status` reports the ensemble's state.
- `reconfig` changes the members, `config_node` lists the members in /zookeeper/config, and `member_lines` converts
  members to `server.N` lines.
"""
