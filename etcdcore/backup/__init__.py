"""Backups in etcd's snapshot format. etcd's tools can read these backups, and etcd's snapshots can be restored here.

- `export`: the writer of snapshot files.
- `status`: the summary of a snapshot file.
- `restore`: the creation of a data directory from a snapshot file.
- `snapshot_file`: file locking and checksum verification.
- `schema`: etcd's metadata in a snapshot file.

The code does blocking I/O, so it runs in threads or in command line tools. It streams the data instead of loading it
all into memory. The package may import `etcdcore.member` and the lower layers listed in pyproject.toml.
"""
