"""Drives Raft for one member: submits commands, writes the log and applies entries. Pure."""
