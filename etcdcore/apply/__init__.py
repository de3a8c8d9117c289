"""The replicated state machine, which applies committed commands identically on every member. The main modules are:

- `commands`, `results`: the state machine's input and output (start here)
- `applier`: the owner of the keys, leases, users, alarms and member list
- `checks`: the validation of a command before it is proposed to Raft
- `txn`: the execution of writes
- `reads`, `scans`: the execution of range requests

The package may import `mvcc`, `lease`, `auth` and the layers below them. It uses no clock, I/O or randomness. A command
increments the store's revision at most once. A command is checked before it is executed, so a refused command changes
nothing.
"""
