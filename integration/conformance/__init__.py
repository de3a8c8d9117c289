"""Sends the same requests to zkbridge and to a real ZooKeeper, and expects the same replies.

Each subpackage covers one subject. `client` is the raw client that they share. It does not use the server's codec,
because a shared encoder would hide that codec's bugs.
"""
