"""Delivers gRPC calls and plain HTTP requests to services, and opens the ports that they arrive on.

The main modules:
- `calls`: the only interface that services use (read it first)
- `listener` and `h2`: our own HTTP/2 server
- `grpcio_server`: the alternative server, based on grpcio
- `local`: the in-process transport

These three transports and the JSON gateway (`etcdcore.web`) implement the same interface, so the same service tests run
on all four.

In our own server, a unary call such as `/etcdserverpb.KV/Range` takes these steps, without any task or future:
1. The connection's first bytes identify it as HTTP/2 (`listener`, `h2.protocol`).
2. The request headers are decoded, usually from a cache (`etcdcore.http2.connection`).
3. The method is looked up in the `MethodTable`, and the result is cached with the headers (`h2.request_plan`).
4. The complete request message is passed to the service (`UnaryMethod.call`, `etcdcore.api`).
5. The service replies, at once or later. All responses to one socket read, or from one event-loop iteration, are sent
   in one write (`etcdcore.http2.output`).

The package imports http2, tls, config, logs and the base modules of etcdcore. It knows nothing of members or stores.
"""
