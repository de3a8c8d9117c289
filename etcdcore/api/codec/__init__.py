"""Converts etcd's protobuf requests to commands, and results to responses.

Start with `kv`. It, `txn`, `watch` and `header` are written by hand, because they run for every request and, once
compiled, are much faster than the generated classes. Everything else goes through `generated`. Property tests check
that both ways give the same result. Imports no other part of `etcdcore.api`.
"""
