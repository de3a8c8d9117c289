"""The `/metrics` page of the client port, with etcd's metric names, types, labels and bucket bounds.

Start with `page`, which adds the families of `calls`, `peers` and `constants` to its own. `etcdcore.prometheus` writes
the text. May import `web.health`, `web.status`, transport, rpc, member and the layers below them.
"""
