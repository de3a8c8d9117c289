"""Converts etcd's protobuf requests to commands, and results to responses."""
