"""The embedded store, which runs a member of etcdcore (our etcd implementation) in the server's own event loop.

Start with `store`. `opening` opens the Raft member, and `bootstrap` substitutes for it while a new server waits to form
or join a cluster. `writes` builds transactions and reports their results, `listener` forwards the member's other
notifications, and `pages` reads all keys. `ensemble` gives access to the other members. `statistics` produces log
events and metrics.

This package imports the backend's interfaces and etcdcore's public API.
"""
