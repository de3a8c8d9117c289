"""A member's stored state: crash recovery, the state machine, log truncation and automatic compaction.

Start with `applied_state`. May import the member's leaf modules, such as `ports` and `batches`, but not `driver`.
"""
