"""Delivers gRPC calls and plain HTTP requests to services, and opens the ports that they arrive on.

Start with `calls`, the only interface that services use. Four transports implement it: our own HTTP/2 server
(`listener` and `h2`), grpcio's server (`grpcio_server`), the in-process channel (`local`) and the JSON gateway (in
`etcdcore.web`). The same service tests therefore run on each of them.

A unary call, such as `/etcdserverpb.KV/Range`, passes through our own server as follows:

1. `listener` recognizes HTTP/2 by the first bytes of the connection and hands it to an `h2.protocol.H2Protocol`.
2. `H2Protocol.data_received` feeds the bytes to `etcdcore.http2.connection`, which calls back `request_received` with
   the decoded, and usually cached, headers.
3. `h2.request_plan` finds the method in the `MethodTable`, once for equal headers. The protocol creates an `H2Call`.
4. When the request message is complete, the call passes it to `UnaryMethod.call`. `etcdcore.api` describes what the
   service does next.
5. The service calls `reply`, at once or later. `etcdcore.http2.output` queues headers, message and trailers, and the
   protocol sends all responses of one socket read, or of one event-loop iteration, in one write.

No task or future is created on this path. The package imports http2, tls, config, logs and the base modules of
etcdcore. It knows nothing of members or stores.
"""
