"""Code common to the two modes whose store is in this process: standalone and ensemble.

Start with `write_path`. It may import `feed`, `state` and everything below them, but neither of the two modes.
"""
