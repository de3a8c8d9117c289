"""Tests `zkbridge` and `etcdcore` as processes: imports, output, startup errors, signals and closed pipes."""
