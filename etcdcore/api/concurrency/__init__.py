"""etcd's Lock and Election services. Start with `contenders`, the algorithm that both services use.

Both services are clients of KV, Lease and Watch through a `Channel`, and never access a member directly. The
permissions and limits of KV, Lease and Watch therefore apply, and the gRPC proxy can serve Lock and Election with the
same code.
"""
