"""Logging: the logger that all modules use (`logger`), and the format and outputs of a server's log (`setup`).

The package imports only `config` and `masking`. docs/log-events.md lists the events.
"""
