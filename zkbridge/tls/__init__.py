"""TLS for ZooKeeper clients: loads key stores and trust stores, and identifies a client by its certificate.

- `port_tls`: the TLS context of the client ports (start here)
- `stores`: the loaders of key store and trust store files
- `cipher_suites`: the translation of Java's cipher suite names into OpenSSL's

This package may import `config`. The server imports it only if a port uses TLS. The sockets are opened elsewhere, in
`server.frontend.tls_listener`.
"""
