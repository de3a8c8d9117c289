"""The replicated state machine, which applies committed commands identically on every member.

Start with `commands` and `results`, then `applier`, which owns the keys, leases, users, alarms and member list.
`checks` validates a command before the command is proposed to Raft, `txn` executes writes, and `reads` and `scans`
serve range requests.

The package may import `mvcc`, `lease`, `auth` and the modules below them. It uses no clock, I/O or randomness. A
command creates at most one main revision. A command is checked before it is executed, so a refused command changes
nothing.
"""
