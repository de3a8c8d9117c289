"""Opens, moves, touches and expires sessions.

In reading order: `tracker`, `opener`, `moves`, `touches`, `expirer`, `close_policy`, `parent_repair`, `log`.
The package may import `connection` and `writer`, but no mode.
"""
