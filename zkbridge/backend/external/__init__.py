"""The external store: a client of an etcd v3 cluster that any number of zkbridge servers write to.

`interface` defines the contract. Then read `store`, which implements it with `revision_watch`, `commits`, `leases`,
`names` and `endpoints`. The logic is in modules without I/O: `outbox` tracks each write, `batches` groups writes into
transactions, `messages` encodes the transactions, and `arrivals` orders the revisions. `copying` and `permissions`
implement the commands `copy` and `etcd-setup`.

This package imports `etcdcore.client`, which already has authentication, retries, failover, resuming watches and TLS.
It uses that client's own HTTP/2 transport, because grpcio took half of a busy server's processor time.
"""
