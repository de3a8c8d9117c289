"""The external store: a client of an etcd v3 cluster that any number of zkbridge servers write to.

- `interface`, `store`: the contract and its implementation (start here)
- `revision_watch`, `commits`, `leases`: the etcd watch, the transactions and the sessions' leases
- `names`, `endpoints`: the servers' unique names, and the checks of etcd's endpoints
- `outbox`: the state of each pending write (no I/O)
- `batches`, `messages`: the grouping of writes into transactions, and their encoding (no I/O)
- `arrivals`: the ordering of revisions (no I/O)
- `copying`, `permissions`: the commands `copy` and `etcd-setup`

This package imports `etcdcore.client`, which provides authentication, retries, failover, resuming watches and TLS. It
uses that client's own HTTP/2 transport, because grpcio took half of a busy server's processor time.
"""
