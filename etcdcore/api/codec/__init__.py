"""Converts etcd's protobuf requests to the store's commands, and the commands' results to protobuf responses.

Start with `kv`. The codecs in `kv`, `txn`, `watch` and `header` are written by hand, because they run for every request
and, once compiled, are much faster than protobuf's generated classes. All other messages go through `generated`.
Property tests check that both kinds of codec agree. Imports no other part of `etcdcore.api`.
"""
