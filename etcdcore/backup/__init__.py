"""Backups in etcd's snapshot format: exporting, inspecting and restoring them.

`export` writes a bbolt file, `status` summarizes one, and `restore` builds a data directory from one. The code blocks,
so it runs in threads or in commands. The package may import `member` and everything below it.

etcd's tools accept our snapshots, and we accept etcd's. Values are streamed, never held all at once.
"""
