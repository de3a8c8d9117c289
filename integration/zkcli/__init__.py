"""Runs the same commands in ZooKeeper's unmodified zkCli against zkbridge and ZooKeeper, and compares the output.

`script` holds the commands, and `transcript` runs them and normalises the output. May import `integration.peers`.
"""
