"""The client's own gRPC transport, built on `etcdcore.http2`. It needs less CPU per call than grpcio.

- `channel` is the entry point. Start reading there.
- `connector` chooses an endpoint, `dial` connects to the endpoint, and `probe` checks the server.
- `link` is one HTTP/2 connection, and `link_channel` makes gRPC calls on such a connection.
- `call` is one gRPC call.

The package never imports grpcio.
"""
