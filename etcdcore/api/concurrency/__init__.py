"""etcd's Lock and Election services. Start with the module `contenders`, which has the algorithm of both.

Both services call the KV, Lease and Watch services as a client would, and never access the member directly. So the
usual permissions and limits apply, and the gRPC proxy can reuse this code.
"""
