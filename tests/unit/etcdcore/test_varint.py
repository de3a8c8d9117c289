"""Compares the varint codec with the protobuf library's, and checks each reader on malformed input."""

import pytest
from google.protobuf.wrappers_pb2 import Int64Value, UInt64Value
from hypothesis import given
from hypothesis import strategies as st

from etcdcore.varint import INVALID_VARINT, decode_bounded_varint, decode_varint, encode_varint, read_varint, to_int64

BOUNDARIES = [2**bits + step for bits in range(1, 64) for step in (-1, 0, 1)] + [2**64 - 1]
ELEVEN_BYTES = b"\x80" * 10 + b"\x01"


def check_against_protobuf(number):
    message = (Int64Value if number < 0 else UInt64Value)(value=number).SerializeToString()
    assert b"\x08" + encode_varint(number) == message
    expected = (number % 2**64, len(message))
    assert decode_varint(message + b"\xff", 1) == expected
    assert decode_bounded_varint(message + b"\xff", 1, len(message)) == expected
    assert read_varint(message + b"\xff", 1, len(message)) == expected


def test_every_table_entry_and_length_boundary_matches_protobuf():
    for number in [*range(1, 2**15), *BOUNDARIES, -1, -(2**63)]:
        check_against_protobuf(number)


@given(st.integers(-(2**63), 2**64 - 1).filter(bool))
def test_any_number_matches_protobuf(number):
    check_against_protobuf(number)


def test_zero_is_one_byte():
    assert encode_varint(0) == b"\x00"
    assert read_varint(b"\x00", 0, 1) == (0, 1)


@pytest.mark.parametrize("number", [-(2**63), -1, 0, 2**63 - 1])
def test_the_sign_is_restored(number):
    assert to_int64(decode_varint(encode_varint(number), 0)[0]) == number


@pytest.mark.parametrize("number", [1, 300, 70_000, -1])
def test_a_truncated_varint_is_rejected(number):
    data = encode_varint(number)
    for end in range(len(data)):
        assert read_varint(data, 0, end)[0] == INVALID_VARINT
        with pytest.raises(IndexError):
            decode_bounded_varint(data, 0, end)
        with pytest.raises(IndexError):
            decode_varint(data[:end], 0)


def test_the_readers_of_untrusted_input_reject_more_than_ten_bytes():
    assert read_varint(ELEVEN_BYTES, 0, 11)[0] == INVALID_VARINT
    with pytest.raises(IndexError):
        decode_bounded_varint(ELEVEN_BYTES, 0, 11)


def test_only_read_varint_rejects_ten_bytes_that_exceed_64_bits():
    data = b"\x80" * 9 + b"\x02"
    assert read_varint(data, 0, 10)[0] == INVALID_VARINT
    assert decode_bounded_varint(data, 0, 10) == (2**64, 10)
