"""Creates sessions, moves them between servers, tracks their activity, and expires them.

In reading order: `tracker`, `opener`, `moves`, `touches`, `expirer`, `close_policy`, `parent_repair`, `log`.

The package may import `connection` and `writer`, but not `standalone`, `ensemble` or `external`.
"""
