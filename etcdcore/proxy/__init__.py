"""The two stateless proxies for an etcd cluster: `etcdcore gateway` and `etcdcore grpc-proxy` (docs/etcd-proxies.md).

`gateway` forwards TCP bytes. `grpc_proxy`, where to start reading, assembles the gRPC proxy from the other modules.
"Upstream" is the cluster behind the proxy. May import client, api, rpc and the layers below them, but runs no member.
"""
