"""What released versions promise: their programs keep working, and their data directories open."""
