"""A codec for jute, ZooKeeper's serialization format, with a typed class for every record of the client protocol.

- `records` has one class per record. `generate` writes it from `proto/zookeeper.jute`, which `schema` parses.
- `multi` has the hand-written records of multi and multiRead.
- `wire` encodes the primitive types, and `frames` splits a byte stream into length-prefixed frames.

The package is pure and usable on its own. Of zkbridge it imports only `opcodes`.

Invariants:
1. Decoding any bytes returns a record or raises JuteError. It never allocates more than the frame's size warrants.
2. Decoding an encoded record gives an equal record. Encoding a value that does not fit its wire type raises JuteError.
3. `records.py` is the unedited output of `python -m zkbridge.jute.generate`.
4. Records are immutable, so they may be shared.
"""
