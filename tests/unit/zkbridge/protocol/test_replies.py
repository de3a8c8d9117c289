"""Tests the encoding of replies. The expected bytes were observed on ZooKeeper 3.9.4."""

from zkbridge.protocol.replies import (
    ReplyEncoder,
    encode_connect_response,
    encode_error,
    encode_reply,
    encode_session_expired,
)


def test_an_error_is_a_header_alone() -> None:
    assert encode_error(14, 4, -101).hex() == "000000100000000e0000000000000004ffffff9b"


def test_a_reply_is_its_header_and_body() -> None:
    body = bytes.fromhex("000000022f61")
    assert encode_reply(1, 12, body).hex() == "0000001600000001000000000000000c00000000000000022f61"


def test_a_read_is_answered_with_the_xid_of_its_request_and_the_current_zxid() -> None:
    encoder = ReplyEncoder()
    for xid, zxid, size in ((1, 0, 0), (-7, 12, 6), (2**31 - 1, 12, 5000), (3, 2**40, 2031), (4, 13, 2032)):
        request = xid.to_bytes(4, "big", signed=True) + bytes(20)
        assert encoder.encode(request, zxid, bytes(size)) == encode_reply(xid, zxid, bytes(size))


def test_an_expired_session_is_reported_with_a_zero_password() -> None:
    expected = "0000002500000000000000000000000000000000000000100000000000000000000000000000000000"
    assert encode_session_expired(True).hex() == expected
    assert len(encode_session_expired(False)) == 40


def test_the_read_only_byte_is_there_only_if_it_was_asked_for() -> None:
    with_it = encode_connect_response(6000, 7, bytes(16), True)
    without = encode_connect_response(6000, 7, bytes(16), False)
    assert len(with_it) == 4 + 37 and len(without) == 4 + 36
    assert with_it[4:40] == without[4:40]
