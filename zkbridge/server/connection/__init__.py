"""One client connection, its queue of pending requests, and the registry of open connections.

In reading order: `connection`, `pipeline`, `registry`, `statistics`. The package imports no other subpackage of
`server`.
"""
