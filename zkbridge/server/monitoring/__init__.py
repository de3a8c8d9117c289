"""Collects the data that the four-letter words, the AdminServer and the Prometheus metrics report.

The modules, in reading order:
- `four_letter`: the server's status for the four-letter words and the AdminServer
- `metrics`: ZooKeeper's metrics and zkbridge's own
- `environment`: the process's properties for `envi`
- `pauses`: the measurement of event-loop pauses
"""
