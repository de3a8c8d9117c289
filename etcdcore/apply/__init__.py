"""The replicated state machine, which applies committed commands identically on every member.

Start with `commands` and `results`, then `applier`, which owns the store, the lessor and the admin state. `checks`
validates a command before it enters the log, `txn` executes writes, and `reads` and `scans` serve ranges.

The package may import `mvcc`, `lease`, `auth` and the modules below them. It uses no clock, I/O or randomness. A
command creates at most one main revision. It is checked before it is executed, so a refused command changes nothing.
"""
