"""Accepts clients and routes their requests.

The modules, in reading order:
- `listener`: the client port
- `handshakes`: the rate limit on connect requests
- `dispatcher`: the handling of each session's requests, in order
- `read_requests`: the handlers of reads
- `sasl`: SASL authentication
- `four_letter_replies`: the sending of replies to four-letter words
- `tls_listener`: the client ports that accept TLS

The package may import `connection`, `sessions`, `writer` and `writes`, but not `standalone`, `ensemble` or `external`.
"""
