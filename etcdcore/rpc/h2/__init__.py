"""Serves gRPC calls and plain HTTP requests over the HTTP/2 state machine of `etcdcore.http2`.

Start with `protocol`, which owns one socket. It creates a `calls.H2Call` for each gRPC stream and an
`exchange.H2Exchange` for each other request. `grpc_messages`, `request_plan` and `keepalive` do no I/O. Imports
`etcdcore.http2` and the interfaces of `etcdcore.rpc`.
"""
