"""SASL authentication for clients.

- `digest_md5`: the server side of the DIGEST-MD5 exchange
- `jaas`: the parser of the JAAS file that lists the users

The package does no I/O and imports only the standard library. It is used by `server.frontend.sasl`.
"""
