"""Simulates several bridges in external mode, which all write to one in-memory etcd.

Start with `store`. `world` and `clients` serve the scripted tests, and `scenario` runs the bridges under seeded faults.
"""
