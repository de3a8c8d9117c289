"""Runs a server on an external etcd cluster, to which any number of servers write.

In reading order: `mode`, `open`, `writes`, `feed`, `role`. Only `app` imports this package.
"""
