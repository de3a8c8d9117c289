"""Sends the same requests to etcdcore and to the real etcd, and compares the responses without ids and terms.

`script` generates seeded random steps. `player` runs them on one server and records the responses, with `watching` for
the watch streams. `shrink` minimises a failing script. A script is made without seeing any response, so it uses
symbolic revisions (`revisions`), which each player resolves for its own server.
"""
