"""The `etcdcore` command and its subcommands.

Start reading at the module `main`. This package may import every other package of etcdcore.
"""
