"""Decides when this server may write to the store, and holds the background tasks that run only then.

A server that may write is called the writer. In an ensemble, the writer is the leader.

The modules, in reading order:
- `role`: how a server becomes the writer
- `format_mark`: the task that writes the data format's version into a new store
- `reaper`: the task that deletes empty containers and expired TTL znodes

The package imports no other subpackage of `server`.
"""
