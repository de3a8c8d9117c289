"""A member's stored state: recovery, applied state, checkpoints and retention."""
