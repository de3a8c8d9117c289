"""The services for operators: Auth, Cluster, Maintenance (with Snapshot), gRPC health and reflection.

Each module implements one service. Start with the module `cluster`, which is short. The modules may import `calls` and
`codec`, but not the KV, Watch, Lease, Lock or Election services.
"""
