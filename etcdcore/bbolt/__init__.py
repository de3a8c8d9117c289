"""Reads and writes files of bbolt (format version 2), etcd's storage engine. etcd's snapshots are such files.

- `layout`: the page format.
- `reader`: a reader for any bbolt file.
- `writer`: a writer that takes sorted key-value pairs.

Reading a damaged file raises BboltCorrupt, and takes time and memory bounded by the file's size. The package opens no
files itself, and imports nothing else from etcdcore.
"""
