"""Creates sessions, moves them between servers, tracks their activity, and expires them.

The modules, in reading order:
- `tracker`: connect requests, and updates of the session table
- `opener`: the writes that create sessions
- `moves`: the transfer of a session to the server to which its client reconnects
- `touches`: the renewal of active sessions' etcd leases
- `expirer`: session expiry
- `close_policy`: the choice between closing a session by a transaction and revoking its lease
- `parent_repair`: the update of pzxids after a lease revocation
- `log`: the log of session events

The package may import `connection` and `writer`, but not `standalone`, `ensemble` or `external`.
"""
