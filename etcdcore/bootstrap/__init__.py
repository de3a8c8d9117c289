"""Decides how a member without data enters a cluster: by forming a new cluster, or by joining a running one.

There are three ways. `static` follows etcd's `--initial-cluster` flags, and `discovery` follows etcd's v3 discovery.
`join` starts from a roster: a configured list of all members by name, which does not say whether the cluster is new.

For a roster, start reading at `join`. Members without data agree on a new cluster in `initial_members` and `ballots`. A
running member assigns ids in `admission`, and `previous_id` records an id that is being replaced. `messages` has the
requests, and `differences` compares a roster with the stored members. May import client, transport, member and the
layers below them.
"""
