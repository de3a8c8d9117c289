"""Runs a server in an ensemble: forwarding to the leader, quorum loss and reconfig. Only `app` imports this package.

In reading order, which from `follower` to `feed` is also the path of a follower's write:
- `mode`: the assembly of the server
- `follower`: the forwarding of writes and session requests to the leader
- `link`: the queue of forwarded requests that have no result yet
- `peers`: the routing of messages from other servers
- `leader`: the execution of forwarded requests on the leader
- `feed`: the updating of the in-memory tree from committed writes
- `touches`: the reports of session activity to the leader
- `lease_close`: the closing of sessions with very many ephemerals
- `quorum_monitor`: the disconnection of clients when the quorum is lost
- `status`: the ensemble's state, for monitoring
- `reconfig`: the handling of reconfig requests
- `config_node`: the list of members in /zookeeper/config
- `member_lines`: the conversion of Raft members to `server.N` lines
"""
