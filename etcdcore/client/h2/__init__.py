"""The client's own gRPC transport, built on `etcdcore.http2`. It needs less CPU per call than grpcio.

Start with `channel`. `connector` chooses an endpoint, `dial` connects to it, and `probe` checks the server. `link` is
one connection, `link_channel` makes calls on it, and `call` is one call. The package never imports grpcio.
"""
