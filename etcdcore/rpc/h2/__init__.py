"""Serves gRPC and plain HTTP requests on the connections of `etcdcore.http2`."""
