"""The Lock and Election services. Start with `contenders`, the algorithm that both use.

They act as clients of KV, Lease and Watch through a `Channel`. The permissions and limits of those services therefore
apply, and the gRPC proxy can serve Lock and Election with the same code. Nothing here accesses a member directly.
"""
