"""Tests plain HTTP: the JSON gateway with its streams and websockets, health pages, metrics and fuzzed input.

Most tests run on etcdcore and on the real etcd, and expect equal responses except for ids. May import
`integration.peers`.
"""
