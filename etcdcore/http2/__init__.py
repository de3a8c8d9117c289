"""HTTP/2 (RFC 9113) without I/O: state machines that take received bytes and produce the bytes to send.

Start with `connection` (the server side) or `client_connection` (the client side). Both send through `output`. Header
compression uses the static table and the Huffman decoder of the `hpack` package. Imports no other package of ours.

Invariants:
1. No input from the peer makes `receive_bytes` raise.
2. Every queue and counter that a client can fill is bounded.
3. No stream sends more than its own or the connection's flow-control window allows.
"""
