"""Drives Raft for one member: submits commands, writes the log and applies entries.

Start with `driver`. The package is pure: it acts only through `member.ports`, so simulators run it unchanged. May
import `member.state` and the layers below it.
"""
