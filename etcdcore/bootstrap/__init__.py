"""Decides how a member without data enters a cluster: by forming a new cluster, or by joining a running one.

There are three ways, each with its own module:

- `static` follows etcd's `--initial-cluster` flags.
- `discovery` follows etcd's v3 discovery.
- `join` starts from a configured list of all members by name (the roster). It finds out by itself whether the cluster
  is new or already running. The remaining modules support `join`.

May import client, transport, member and the layers below them.
"""
