"""A member's stored state: crash recovery, the state machine, log truncation and automatic compaction.

Start with `applied_state`. The package may import the basic modules of `etcdcore.member`, such as `ports` and
`batches`. It must not import `driver`.
"""
