"""The formats of ZooKeeper's client port and configuration, without any I/O.

Start with `connection`, which splits the byte stream, and `replies`, which encodes replies. `four_letter` and `monitor`
format the monitoring output. `properties` and `server_lines` parse configuration text. The package imports only other
modules without I/O, such as jute, types and errors.

Invariants:
1. A connection's parser returns complete frames in the order of arrival. After a ProtocolError it returns no more
   frames.
2. A frame takes no more memory than the bytes that have arrived. A length above the limit ends the connection.
"""
