"""The two stateless proxies for an etcd cluster: `etcdcore gateway` and `etcdcore grpc-proxy` (docs/etcd-proxies.md).

- `gateway`: the TCP proxy
- `grpc_proxy`: the gRPC proxy (start reading here)
- the other modules: the parts of these proxies

"Upstream" means the cluster behind a proxy. A proxy runs no Raft member. The package may import `client`, `api`, `rpc`
and the layers below them.
"""
