"""The in-memory tree of znodes, with reads, ACLs, quotas and path validation.

- `replica`: the tree as the store has committed it (start here)
- `znode`: one znode and its Stat
- `changes`: the changes that one etcd revision makes to the tree
- `reads`: the replies to read requests
- `overlay`: the tree plus the writes in flight, for validating the next write
- `acl`, `x500`: access control lists, and the certificate names in them
- `quota`, `subtrees`: quotas, and the size of each subtree
- `paths`: path validation
- `java_order`: the iteration order of Java's hash tables

The package is pure (no clock, no I/O). It may import jute, errors, types and backend.interface.

Invariants:
1. Once the tree is loaded, only `Replica.apply` changes it, and each call applies one complete revision in order.
2. The parent of every znode except `/` is in the tree. A znode is in the child set of its parent only.
3. A znode's cached Stat is None or equals the encoding of the znode's fields.
"""
