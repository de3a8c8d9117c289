"""Runs every subcommand of etcdctl 3.6 that uses a server on etcdcore and on the real etcd, and compares the output.

`transcript` runs the scripts. It is also the only module that masks output: ids, addresses, times, sizes, Raft terms
and Raft indexes.
"""
