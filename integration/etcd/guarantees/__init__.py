"""Checks etcd's watch and linearizability guarantees on histories recorded from concurrent clients and crashes.

`history` defines the records, and `clients` and `traffic` produce them. `replay` reconstructs the order of all writes.
`watch_checks` and `linearizability` are the checkers. They know nothing of servers, and `test_checkers` shows that each
finds its violations. The approach and the names of the guarantees come from etcd's robustness tests. The code is our
own.
"""
