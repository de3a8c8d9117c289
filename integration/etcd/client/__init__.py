"""Tests `etcdcore.client` in process, over gRPC against etcdcore, and over gRPC against the real etcd."""
