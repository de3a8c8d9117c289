"""The interfaces through which a server uses its etcd-style key-value store, and their two implementations.

Start with `interface`, which defines `Backend` and `RevisionSink`, the listener for the store's revisions.
`ensemble_interface` adds membership and messages between servers. `embedded` runs the store (etcdcore) in this process,
and `external` is a client of an etcd cluster.

The interface modules do no I/O. Only `embedded` and `external` may import etcdcore's store and client. Of the rest of
zkbridge, this package imports only the basic modules, such as `types` and `summary`.
"""
