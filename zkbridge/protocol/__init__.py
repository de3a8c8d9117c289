"""The formats of ZooKeeper's client port and configuration, without any I/O.

Start with `connection`, which splits the byte stream, and `replies`, which encodes replies. `four_letter` and `monitor`
format the monitoring output. `properties` and `server_lines` parse configuration text. The package is pure, and imports
only other pure modules such as jute, types and errors.

Invariants:
1. A connection yields complete frames in the order of arrival, or raises ProtocolError and yields no more.
2. A frame takes no more memory than the bytes that have arrived. A length above the limit ends the connection.
"""
