"""Tests our HTTP/2 and gRPC server in isolation, with an echo service, grpcio's client, h2spec and raw sockets.

The gRPC tests run on both transports: our server and grpcio's. May import `integration.peers`.
"""
