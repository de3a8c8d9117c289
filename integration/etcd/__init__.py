"""Tests etcdcore as an etcd server, with real clients and tools, and compares it with the real etcd."""
