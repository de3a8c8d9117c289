"""Code for servers whose store runs in the same process: standalone servers and servers of an ensemble.

In reading order: `write_path`, `feed`, `leadership`, `touches`. The package imports neither `standalone` nor
`ensemble`.
"""
