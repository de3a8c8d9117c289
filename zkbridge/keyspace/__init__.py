"""Maps the ZooKeeper tree to etcd keys and values, and etcd events back to changes of the tree.

The main modules, in reading order:
- `keys`: the key layout
- `records`: the encoding of the values
- `changes`: the loader of the in-memory tree, and the decoder of writes by other servers and etcd clients

The package does no I/O. It may import tree, types, errors, backend.interface and etcdcore.varint.

Invariants:
1. A zxid is a revision of the store. A znode's zxids normally come from the revisions of its keys.
2. If a value stores a zxid explicitly, that zxid is lower than the key's mod_revision.
3. The hand-written encoders produce the same bytes as the generated protobuf classes.
"""
