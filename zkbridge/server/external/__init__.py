"""The external mode: the store is an external etcd cluster, to which several servers write.

In reading order: `mode`, `open`, `writes`, `feed`, `role`. Only `app` imports this package.
"""
