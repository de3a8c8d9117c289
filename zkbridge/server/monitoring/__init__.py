"""Collects what the four-letter words, the AdminServer and Prometheus report.

In reading order: `four_letter`, `metrics`, `environment`, `pauses`. The package reads the state of any `Mode`.
"""
