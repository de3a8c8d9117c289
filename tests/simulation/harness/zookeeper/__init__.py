"""Simulated ZooKeeper clients and the checkers of their history. integration/faults also uses them, on real servers.

Start with `client`, which records its requests and events in a `history`. `traffic` and `conversations` generate the
requests, `checkers` and `watch_checks` verify the history, and `scenario` adds all of these to a seeded run. `peer` is
a scripted connection for tests that control every step.
"""
