"""The binary format of the commands in a log entry. `commands` writes the format and `decoding` reads it.

The format is little-endian and is not protobuf:

    batch: version u8 | count u32 | command ...
    stamped batch: version u8 | member id u64 | nonce u64 | number u64 | count u32 | command ...
    command: kind u8 | fields

Members write stamped batches, whose extra fields identify the batch and the member that proposed it. A command starts
with a fixed-size header (its head), which holds the lengths of the keys and values that follow.
"""

from struct import Struct
from typing import Final

BATCH_VERSION: Final = 1
STAMPED_VERSION: Final = 2

PUT: Final = 1
DELETE_RANGE: Final = 2
RANGE: Final = 3
TXN: Final = 4
COMPACTION: Final = 5
LEASE_GRANT: Final = 6
LEASE_REVOKE: Final = 7
# 8 is ADMIN, in admin_commands.
AS_USER: Final = 9
NOTED_TXN: Final = 10

PREV_KV: Final = 1
IGNORE_VALUE: Final = 2
IGNORE_LEASE: Final = 4
SERIALIZABLE: Final = 1
KEYS_ONLY: Final = 2
COUNT_ONLY: Final = 4

HEAD: Final = Struct("<BI")
STAMPED_HEAD: Final = Struct("<BQQQI")
PUT_HEAD: Final = Struct("<BBqII")  # kind, flags, lease, key length, value length
PUT_HEAD_BYTES: Final = 18
PUT_KEY_LENGTH_AT: Final = 10
PUT_VALUE_LENGTH_AT: Final = 14
DELETE_HEAD: Final = Struct("<BBII")  # kind, flags, key length, range end length
# kind, flags, order, target, limit, revision, min and max mod, min and max create, key length, range end length
RANGE_HEAD: Final = Struct("<BBiiqqqqqqII")
TXN_HEAD: Final = Struct("<BIII")  # kind, number of compares, success and failure operations
NOTE_HEAD: Final = Struct("<BI")  # kind, length of the note; the transaction follows
TXN_HEAD_BYTES: Final = 13
_TXN_HEADS: Final = [TXN_HEAD.pack(TXN, count >> 5, count >> 1 & 15, count & 1) for count in range(4 << 5)]
NOTE_HEAD_BYTES: Final = 5
COMPARE_HEAD: Final = Struct("<BBBqIII")  # target, result, has bytes, operand, key, range end and operand length
COMPARE_HEAD_BYTES: Final = 23
COMPARE_LENGTHS_AT: Final = 11
COMPACTION_BODY: Final = Struct("<BqB")
GRANT_BODY: Final = Struct("<Bqq")
REVOKE_BODY: Final = Struct("<Bq")
AS_USER_HEAD: Final = Struct("<BQI")  # kind, auth revision, length of the user's name

LENGTHS_KEPT: Final = 2048
LENGTHS: Final = [length.to_bytes(4, "little") for length in range(LENGTHS_KEPT)]
"""The u32 encodings of small lengths, indexed by length. A lookup costs a tenth as much as packing the number."""
PLAIN_PUT: Final = PUT_HEAD.pack(PUT, 0, 0, 0, 0)[:10]
"""The first bytes of an encoded put that has no flags and no lease. The key and value lengths follow."""


def txn_head(compare_count: int, success_count: int, failure_count: int) -> bytes:
    """Encodes the fixed-size header of a transaction. Headers with small counts are precomputed."""
    if compare_count < 4 and success_count < 16 and failure_count < 2:
        return _TXN_HEADS[compare_count << 5 | success_count << 1 | failure_count]
    return TXN_HEAD.pack(TXN, compare_count, success_count, failure_count)
