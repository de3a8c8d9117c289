"""Turns clients' write requests into etcd operations, and answers the clients when the result is known.

The modules, in reading order:
- `local`: the `WriteHandler` interface, and its implementation for the embedded store
- `planners`: the decoding and validation of write requests
- `callbacks`: the delivery of the store's results to the waiting requests

The package may import `connection` and `sessions`, but not `standalone`, `ensemble` or `external`.
"""
