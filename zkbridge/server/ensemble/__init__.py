"""The ensemble mode: forwarding to the leader, quorum loss and reconfig. Only `app` imports this package.

In reading order:
- `mode` builds the parts.
- `follower` forwards a write over the `link`, `peers` receives it, `leader` plans it, and `feed` applies the outcome.
- `touches` reports session activity to the leader, and `lease_close` ends very large sessions.
- `quorum_monitor` disconnects clients without a quorum, and `status` reports the ensemble's state.
- `reconfig` changes the members, `config_node` records them, and `member_lines` converts them to `server.N` lines.
"""
