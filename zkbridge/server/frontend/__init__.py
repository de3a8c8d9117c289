"""Accepts clients and routes their requests. Start with `dispatcher`."""
