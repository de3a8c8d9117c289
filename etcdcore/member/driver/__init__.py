"""Drives Raft for one member: submits commands, writes the log and applies entries.

Start with the module `driver`. All I/O goes through the interfaces in `member.ports`, so the same code also runs in
simulation tests. The package may import `member.state` and the layers below it.
"""
