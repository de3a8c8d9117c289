"""A member's stored state: recovery, applied state, checkpoints and retention.

Start with `applied_state`. May import the member's leaf modules, such as `ports` and `batches`, but not its driver.
"""
