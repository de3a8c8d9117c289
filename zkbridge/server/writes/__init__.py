"""Plans the writes of clients on this server, and answers them when the outcome is known.

In reading order: `local`, `planners`, `callbacks`. The package may import `connection` and `sessions`, but no mode.
"""
