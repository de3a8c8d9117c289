"""Tests clusters of several members: the peer transport, and what operators and clients see compared with etcd."""
