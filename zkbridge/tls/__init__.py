"""TLS for ZooKeeper clients: loads key stores and trust stores, and identifies a client by its certificate.

Start with `port_tls`. This package may import `config`. It opens no sockets, which is the job of
`server.frontend.tls_listener`. The server imports this package only if a port uses TLS.
"""
