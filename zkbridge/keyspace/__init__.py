"""Maps the ZooKeeper tree to etcd keys and values, and etcd events back to changes of the tree.

Start with `keys` for the key layout and `records` for the values. `changes` loads the tree and decodes the writes of
other servers and of etcd clients. The package does no I/O. It may import tree, types, errors, backend.interface and
etcdcore.varint.

Invariants:
1. A zxid is a revision of the store. A znode's zxids normally come from the revisions of its keys.
2. No value contains the revision that writes it. A zxid that is stored explicitly (an override) is always older.
3. The hand-written encoders produce the same bytes as the generated protobuf classes.
"""
