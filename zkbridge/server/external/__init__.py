"""The external mode: any number of servers write to one etcd cluster that runs elsewhere.

In reading order: `mode`, `open`, `writes`, `feed`, `role`. Only `app` imports this package.
"""
