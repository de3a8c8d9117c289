"""HTTP/2 (RFC 9113) without I/O: state machines that take received bytes and produce the bytes to send.

The main modules:
- `connection`: the server side
- `client_connection`: the client side
- `output`: outgoing frames and flow control, for both sides

The package imports nothing else from etcdcore. HPACK's static table and Huffman decoder come from the `hpack` library.

Invariants:
1. A connection's `receive_bytes` method never raises, whatever the peer sends.
2. Every queue and counter that a client can fill is bounded.
3. No stream sends more than its own or the connection's flow-control window allows.
"""
