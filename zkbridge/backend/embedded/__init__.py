"""The embedded store, which runs a member of etcdcore (our etcd implementation) in the server's own event loop.

- `store`: the implementation of the backend interface (start here)
- `opening`: the startup of the Raft member
- `bootstrap`: an empty stand-in store for a new server that is waiting to form or join a cluster
- `writes`: the transactions for ZooKeeper writes, and their results
- `listener`: the Raft member's other notifications to the server
- `pages`: paged reads of all keys
- `ensemble`: access to the other members
- `statistics`: log events and metrics

This package imports the backend's interfaces and etcdcore's public API.
"""
