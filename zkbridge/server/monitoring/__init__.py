"""Collects the data that the four-letter words, the AdminServer and the Prometheus metrics report.

In reading order: `four_letter`, `metrics`, `environment`, `pauses`.
"""
