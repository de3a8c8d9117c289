"""Code common to the two modes whose store is in this process: standalone and ensemble.

In reading order: `write_path`, `feed`, `leadership`, `touches`. The package imports neither of the two modes.
"""
