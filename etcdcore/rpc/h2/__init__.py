"""Serves gRPC calls and plain HTTP requests over HTTP/2.

- `protocol`: one server connection (start reading here)
- `calls`: one gRPC call
- `exchange`: one non-gRPC request
- `grpc_messages`: gRPC's wire format
- `request_plan`: the routing of a request by its headers
- `keepalive`: the limit on how often a client may ping

The last three modules do no I/O. The package imports `etcdcore.http2` and the interfaces of `etcdcore.rpc`.
"""
