"""The services for operators: Auth, Cluster, Maintenance (with Snapshot), gRPC health and reflection.

Each module is one service; `cluster` is a short example. They may import `calls` and `codec`, but no other group of
services.
"""
