"""The client's own gRPC transport, built on `etcdcore.http2`. It needs less CPU per call than grpcio.

- `channel`: the entry point. Start reading here.
- `connector`: the choice of an endpoint, and failover.
- `dial`: one attempt to connect.
- `probe`: checks of the server behind a new connection.
- `link`: one HTTP/2 connection.
- `link_channel`: a gRPC channel over one such connection.
- `call`: one gRPC call.

The package never imports grpcio.
"""
