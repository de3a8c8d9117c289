"""The formats of ZooKeeper's client port and configuration, without any I/O.

The modules, in reading order:
- `connection`: the parser of a client's byte stream
- `replies`: the encoding of replies
- `four_letter`, `monitor`, `quorum`: the monitoring output
- `properties`, `server_lines`: the parsers of configuration text

The package imports only other modules without I/O, such as jute, types and errors.

Invariants:
1. The parser returns complete frames in the order of arrival. After a ProtocolError it returns no more frames.
2. The parser allocates memory only for bytes that have arrived. A frame length above the limit ends the connection.
"""
