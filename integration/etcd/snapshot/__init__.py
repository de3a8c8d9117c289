"""Tests that etcdcore and the real etcd can use each other's snapshots, checked with etcd's own tools."""
