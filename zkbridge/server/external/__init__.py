"""The external mode: any number of servers write to one etcd cluster that runs elsewhere.

Start with `mode`. Only `app` imports this package.
"""
