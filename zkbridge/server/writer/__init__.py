"""Decides when this server may write to the store, and holds the background tasks that run only then.

A server that may write is called the writer. In an ensemble, the writer is the leader.

In reading order: `role`, `format_mark`, `reaper`. The package imports no other subpackage of `server`.
"""
