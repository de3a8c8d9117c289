"""Tests the KV, Watch and Lease services. Each test runs on etcdcore and on the real etcd, and must pass on both.

The client is plain grpcio with our generated classes, so that tests see every field as it was sent. Names such as
V3PutOverwrite refer to etcd's own integration tests.
"""
