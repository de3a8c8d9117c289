"""Simulates ensembles of three and five Raft members over a network that fails.

Start with `scenario` (members with etcd clients) and `bridged` (the same with ZooKeeper servers and their clients).
`machine` runs one member, `links` is the network between members, `client` is the etcd client, and `checker` and
`votes` check the run. `variants` has scenarios for one fault each, and `planted` has the bugs that the checks must
catch.

This package imports the harness and no other simulator.
"""
