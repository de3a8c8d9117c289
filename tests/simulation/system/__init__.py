"""Simulates one standalone server, with ZooKeeper clients, under process, disk, clock and network faults.

Start with `scenario`. `planted` has the bugs that its checks must catch. `run` is the command behind `make simulate`:
it runs the seeded scenarios of all simulators, and is the only module here that imports another simulator.
"""
