"""Maps the ZooKeeper tree to etcd keys and values, and etcd events back to changes of the tree.

Start with `keys` for the key layout and `records` for the values. `changes` loads the tree and decodes foreign writes.
The package is pure. It may import tree, types, errors, backend.interface and etcdcore.varint.

Invariants:
1. No value contains the revision that writes it. An override always holds an older, known revision.
2. The hand-written encoders produce the same bytes as the generated protobuf classes.
3. A zxid is a revision of the store.
"""
