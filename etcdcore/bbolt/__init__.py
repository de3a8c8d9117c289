"""Reads and writes the file format (version 2) of bbolt, etcd's storage engine. Snapshots use this format.

`layout` describes the pages, `reader` reads any such file, and `writer` writes one from sorted pairs. The package
imports nothing else from etcdcore, and uses only the file objects that the caller passes in. Any damage raises
BboltCorrupt, in time and memory bounded by the size of the file.
"""
