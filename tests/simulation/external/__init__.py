"""Simulates several servers that store one shared tree in an external etcd, which is simulated in memory.

Start with `store`. `world` and `clients` serve the scripted tests, and `scenario` runs the servers under seeded faults.
"""
