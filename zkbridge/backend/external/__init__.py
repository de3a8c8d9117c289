"""A store that others write to, too: any etcd v3 cluster, over gRPC.

`store` is the `ExternalBackend` (read it first), `commits` and `leases` are its shells. `outbox`, `batches`, `messages`
and `arrivals` are pure: what waits and what becomes of it, which writes share a transaction, its bytes, and how the
watch and the answers become one story. The client is `etcdcore.client`, the second door between the packages.
"""
