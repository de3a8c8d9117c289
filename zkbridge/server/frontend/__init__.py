"""Accepts clients and routes their requests.

In reading order: `listener`, `handshakes`, `dispatcher`, `read_requests`, `sasl`, `four_letter_replies`,
`tls_listener`.

The package may import `connection`, `sessions`, `writer` and `writes`, but not `standalone`, `ensemble` or `external`.
"""
