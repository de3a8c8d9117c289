"""The interfaces through which a server uses its store, and their two implementations.

Start with `interface`, which defines `Backend` and the `RevisionSink` that receives its revisions. `ensemble_interface`
adds membership and messages between servers. `embedded` runs an etcdcore member in this process, and `external` is a
client of an etcd cluster.

The interface modules do no I/O. Only `embedded` and `external` may import etcdcore's store and client. Of the rest of
zkbridge, this package imports only the basic modules, such as `types` and `summary`.
"""
