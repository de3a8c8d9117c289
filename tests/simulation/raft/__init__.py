"""Simulates a cluster of the product's Raft drivers in discrete steps, without an event loop or threads.

Start with `cluster`. `member`, `disk` and `network` implement the driver's ports, and `chaos` adds random requests and
faults. This disk and this network count steps, not virtual time, so they are separate from the harness's.
"""
