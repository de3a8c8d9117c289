"""Turns clients' write requests into etcd operations, and answers the clients when the result is known.

In reading order: `local`, `planners`, `callbacks`. The package may import `connection` and `sessions`, but not
`standalone`, `ensemble` or `external`.
"""
