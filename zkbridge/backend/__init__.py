"""The interfaces through which a server uses its etcd-style key-value store, and their two implementations.

- `interface`: the store's operations, and the listener for its revisions (start here)
- `ensemble_interface`: membership, and messages between servers
- `embedded`: the implementation that runs the store (etcdcore) in this process
- `external`: the implementation that is a client of an etcd cluster

The interface modules do no I/O. Only `embedded` and `external` may import etcdcore's store and client. Of the rest of
zkbridge, this package imports only the basic modules, such as `types` and `summary`.
"""
