"""A codec for jute, ZooKeeper's serialization format, with a typed class for every record of the client protocol.

- `records`: one class for each record, generated from `proto/zookeeper.jute`.
- `schema`, `generate`: the parser of that file, and the code generator.
- `multi`: the hand-written records of multi and multiRead.
- `wire`: the encoding of the primitive types.
- `frames`: the splitting of a byte stream into length-prefixed frames.

The package does no I/O and is usable on its own. Its only import from the rest of zkbridge is `opcodes`.

Invariants:
1. Decoding any bytes returns a record or raises JuteError. Its memory use is bounded by the size of the input.
2. Decoding an encoded record gives an equal record. Encoding a value that does not fit its wire type raises JuteError.
3. `records.py` is the unedited output of `python -m zkbridge.jute.generate`.
4. Records are immutable, so they may be shared.
"""
