"""Drives Raft for one member: submits commands, writes the log and applies entries.

Start with `driver`. The package does no I/O itself. It uses only the interfaces in `member.ports`, so simulators run it
unchanged. May import `member.state` and the layers below it.
"""
