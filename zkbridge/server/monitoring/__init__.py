"""Collects what the four-letter words, the AdminServer and Prometheus report."""
