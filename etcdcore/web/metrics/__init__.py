"""The `/metrics` page of the client port, with etcd's metric names, types, labels and bucket bounds.

- `page`: the whole page, and all metrics not listed below (start here)
- `calls`: metrics of gRPC calls
- `peers`: metrics of the connections to other members
- `constants`: etcd metrics that are always zero on this server

The text format is in `etcdcore.prometheus`. May import `web.health`, `web.status`, transport, rpc, member and the
layers below them.
"""
