"""TLS for ZooKeeper clients: loads key stores and trust stores, and identifies a client by its certificate.

Start with `port_tls`. This package imports `config` and opens no sockets; `server.frontend.tls_listener` does that. The
server imports it only if a port uses TLS.
"""
