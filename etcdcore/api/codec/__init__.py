"""Converts etcd's protobuf requests to the store's commands, and the commands' results to protobuf responses.

- `kv` (start here), `txn`, `watch`, `header`: hand-written codecs for the most frequent messages
- `generated`: decoding with protobuf's generated classes, for all other requests
- `wire_check`: etcd's strict validation of the wire format

Compiled with mypyc, the hand-written codecs are much faster than the generated classes. Property tests check that both
give the same results. The package imports no other part of `etcdcore.api`.
"""
