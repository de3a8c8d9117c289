"""The protobuf classes of etcd's messages (`rpc_pb2`, `kv_pb2`, ...).

`python -m etcdcore.pb.generate` generates them from proto/etcd. They use a private descriptor pool (`pool`), so that a
process can also import another etcd client, whose classes register the same names in the default pool. The hot path
uses the codecs of `etcdcore.api.codec` instead. Imports no other package of ours.
"""
