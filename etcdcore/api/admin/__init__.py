"""The services for operators: Auth, Cluster, Maintenance (with Snapshot), gRPC health and reflection.

Each module is one service; `cluster` is a short example. The modules may import `calls` and `codec`, but not the KV,
Watch, Lease, Lock or Election services.
"""
