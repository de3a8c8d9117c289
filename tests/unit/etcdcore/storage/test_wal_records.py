"""Tests the framing of WAL records, and how a torn write is distinguished from corruption."""

from etcdcore.storage.wal_records import (
    ENTRY,
    HEADER_BYTES,
    SECTOR_BYTES,
    STARTS_GROUP,
    RecordChain,
    decode_record,
    find_corruption,
    scan_segment,
)

SEED = 0x1234ABCD
# Body sizes for each group. The records fit in one sector, cross a sector boundary, or span several sectors.
GROUPS = [[10, 0, 33], [5], [700, 20, 1500, 40], [1]]


def write_groups(groups: list[list[int]]) -> tuple[bytes, list[int]]:
    """Encodes batches of WAL records with these body sizes. Returns the segment's bytes and each record's offset."""
    chain = RecordChain(SEED, 0, 0)
    parts: list[bytes] = []
    offsets: list[int] = []
    for group in groups:
        for position, size in enumerate(group):
            offsets.append(chain.offset)
            body = bytes(1 + (len(offsets) * 37 + byte) % 255 for byte in range(size))
            chain.encode(parts, ENTRY, STARTS_GROUP if position == 0 else 0, body)
    return b"".join(parts), offsets


def classify(data: bytes) -> tuple[int, str | None]:
    """Returns the number of valid records and the evidence of corruption, which is None for a clean or torn end."""
    scan = scan_segment(data, SEED)
    return len(scan.records), None if scan.is_clean else find_corruption(data, SEED, scan)


def test_records_read_back_as_written_up_to_the_zeros() -> None:
    data, offsets = write_groups(GROUPS)
    scan = scan_segment(data + bytes(5000), SEED)
    assert [record.offset for record in scan.records] == offsets
    assert [len(record.body) for record in scan.records] == [size for group in GROUPS for size in group]
    starts = [record.starts_group for record in scan.records]
    assert starts == [position == 0 for group in GROUPS for position in range(len(group))]
    assert (scan.is_clean, scan.end) == (True, len(data))


def test_a_record_is_valid_only_with_its_own_offset_and_seed() -> None:
    data, offsets = write_groups(GROUPS)
    assert decode_record(data, offsets[2], SEED) is not None
    assert decode_record(data, offsets[2], SEED + 1) is None
    assert decode_record(bytes(8) + data, 8 + offsets[2], SEED) is None


def test_every_flipped_bit_before_the_last_group_is_corruption() -> None:
    data, offsets = write_groups(GROUPS)
    for at in range(offsets[-1]):
        for bit in range(8):
            damaged = bytearray(data)
            damaged[at] ^= 1 << bit
            count, reason = classify(bytes(damaged) + bytes(600))
            assert reason is not None, (at, bit)
            assert offsets[count] <= at < offsets[count] + HEADER_BYTES + 1500, (at, bit)
            assert count == sum(offset <= at for offset in offsets) - 1, (at, bit)


def test_a_flipped_bit_in_the_first_record_of_the_last_group_is_corruption_if_no_sector_is_missing() -> None:
    data, offsets = write_groups([[100], [900, 50]])
    for at in range(offsets[1], offsets[2]):
        damaged = bytearray(data)
        damaged[at] ^= 1 << (at % 8)
        assert classify(bytes(damaged) + bytes(600))[1] is not None, at


def test_a_flipped_bit_in_the_last_record_counts_as_a_torn_write() -> None:
    data, offsets = write_groups(GROUPS)
    for at in range(offsets[-1], len(data)):
        damaged = bytearray(data)
        damaged[at] ^= 0x10
        assert classify(bytes(damaged) + bytes(600)) == (len(offsets) - 1, None), at


def test_a_file_truncated_or_zeroed_from_any_byte_is_torn_not_corrupted() -> None:
    data, offsets = write_groups(GROUPS)
    for at in range(len(data)):
        complete = sum(offset <= at for offset in offsets) - 1
        assert classify(data[:at]) == (complete, None), at
        # Zeroing could leave a record complete if it ended in zeros, but these bodies contain none.
        zeroed = data[:at] + bytes(len(data) - at + 600)
        assert classify(zeroed) == (complete, None), at


def test_any_set_of_sectors_of_the_last_write_may_be_missing() -> None:
    data, offsets = write_groups([[100, 60], [700, 20, 1500, 40, 900]])
    group = offsets[2]
    sectors = range(group // SECTOR_BYTES, (len(data) - 1) // SECTOR_BYTES + 1)
    for mask in range(1, 1 << len(sectors)):
        torn = bytearray(data)
        for position, sector in enumerate(sectors):
            if mask >> position & 1:
                begin = max(group, sector * SECTOR_BYTES)
                end = min(len(data), (sector + 1) * SECTOR_BYTES)
                torn[begin:end] = bytes(end - begin)
        count, reason = classify(bytes(torn) + bytes(600))
        assert reason is None, bin(mask)
        assert count >= 2


def test_a_missing_sector_of_an_earlier_write_is_corruption() -> None:
    data, offsets = write_groups([[100], [2000], [50]])
    damaged = bytearray(data)
    damaged[SECTOR_BYTES : 2 * SECTOR_BYTES] = bytes(SECTOR_BYTES)
    count, reason = classify(bytes(damaged) + bytes(600))
    assert (count, reason) == (1, f"valid records follow at offset {offsets[2]}")


def test_a_valid_record_embedded_in_a_torn_value_is_not_mistaken_for_a_record() -> None:
    inner, _ = write_groups([[300]])
    chain = RecordChain(SEED, 0, 0)
    parts: list[bytes] = []
    chain.encode(parts, ENTRY, STARTS_GROUP, b"x" * 40)
    chain.encode(parts, ENTRY, STARTS_GROUP, inner * 4)
    torn = b"".join(parts)[:-7]
    assert classify(torn) == (1, None)


def test_a_valid_record_with_the_wrong_predecessor_is_corruption() -> None:
    data, offsets = write_groups([[10], [10], [10]])
    other = RecordChain(SEED, offsets[1], 99)
    parts: list[bytes] = []
    other.encode(parts, ENTRY, STARTS_GROUP, bytes(10))
    count, reason = classify(data[: offsets[1]] + b"".join(parts) + data[offsets[2] :])
    assert count == 1
    assert reason is not None
