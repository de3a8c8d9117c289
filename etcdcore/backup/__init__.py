"""Backups in etcd's snapshot format: exporting, inspecting and restoring them.

`export` writes a bbolt file, `status` summarizes such a file, and `restore` builds a data directory from such a file.
The code does blocking I/O, so it runs in threads or in command line tools. The package may import `member` and
everything below it.

etcd's tools accept our snapshots, and we accept etcd's. Values are streamed, never held all at once.
"""
