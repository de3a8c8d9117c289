"""The embedded store: a `FencedBackend` on an etcdcore member in the same process and event loop.

Start with `store`. `opening` opens the member, and `bootstrap` covers the time in which a new server has none yet.
`writes` builds transactions and reports their outcomes, `listener` forwards the member's other notifications, and
`pages` reads all keys. `ensemble` gives access to the other members, and `statistics` to logs and metrics.

This package imports the backend's interfaces and etcdcore's public API.
"""
