"""Tests the readers of fixed-size little-endian integers."""

import pytest

from zkbridge.keyspace.numbers import read_fixed, read_length


@pytest.mark.parametrize("size", [1, 4, 8])
def test_fixed_numbers_are_read_as_they_were_packed(size: int) -> None:
    end = 2 ** (8 * size - 1)
    for number in (0, 1, -1, 100, -100, end - 1, -end):
        packed = b"\xff" + number.to_bytes(size, "little", signed=True) + b"\xff"
        assert read_fixed(packed, 1, size) == number


def test_a_length_has_no_sign() -> None:
    assert read_length(b"\xfe\xff\xff\xff", 0) == 2**32 - 2


def test_a_number_that_ends_beyond_the_data_is_an_index_error() -> None:
    with pytest.raises(IndexError):
        read_fixed(bytes(8), 1, 8)
