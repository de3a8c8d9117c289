"""Tests the DIGEST-MD5 exchange against RFC 2831, and the responses that a server must reject."""

from __future__ import annotations

import pytest

from tests.digest_md5 import answer
from zkbridge.sasl.digest_md5 import TOKEN_BYTES_MAX, DigestMd5Exchange

USERS = {"bob": "secret", "jörg": "geheim", "Ω": "ω"}


def begun(nonce: str = "N0nce") -> tuple[DigestMd5Exchange, bytes]:
    exchange = DigestMd5Exchange(USERS, nonce)
    challenge = exchange.receive(b"").token
    assert challenge is not None
    return exchange, challenge


def test_the_rfcs_example_gets_the_rfcs_reply() -> None:
    """Source: RFC 2831, section 4."""
    exchange = DigestMd5Exchange({"chris": "secret"}, "OA6MG9tEQGm2hh", "imap", "elwood.innosoft.com")
    assert exchange.receive(b"").token == (
        b'realm="elwood.innosoft.com",nonce="OA6MG9tEQGm2hh",charset=utf-8,algorithm=md5-sess'
    )
    verdict = exchange.receive(
        b'charset=utf-8,username="chris",realm="elwood.innosoft.com",nonce="OA6MG9tEQGm2hh",nc=00000001,'
        b'cnonce="OA6MHXh6VqTrRk",digest-uri="imap/elwood.innosoft.com",'
        b"response=d388dad90d4bbd760a152321f2143af7,qop=auth"
    )
    assert (verdict.token, verdict.user) == (b"rspauth=ea40f60335c427b5527b84dbabcdfffd", "chris")


def test_a_name_is_hashed_as_latin_1_if_possible() -> None:
    """Source: RFC 2831, 2.1.2.1."""
    for user, password in (("jörg", "geheim"), ("Ω", "ω")):
        exchange, challenge = begun()
        assert exchange.receive(answer(challenge, user, password)).user == user


def test_escaped_letters_and_blanks_are_read() -> None:
    exchange, challenge = begun()
    token = answer(challenge, "bob", "secret").replace(b'"bob"', b'"b\\ob"').replace(b",", b" , ").replace(b"=", b" = ")
    assert exchange.receive(token).user == "bob"


@pytest.mark.parametrize(("user", "password"), [("bob", "Secret"), ("bob", ""), ("joe", "secret"), ("joe", "")])
def test_a_wrong_password_and_an_unknown_user_are_refused_alike(user: str, password: str) -> None:
    exchange, challenge = begun()
    verdict = exchange.receive(answer(challenge, user, password))
    assert (verdict.token, verdict.user, verdict.reason) == (None, None, "unknown user or wrong password")


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"username": None}, "no username in the client's response"),
        ({"nonce": "other"}, "the nonce differs from the server's"),
        ({"realm": "other"}, "the realm differs from the server's"),
        ({"qop": "auth-conf"}, "the qop differs from the server's"),
        ({"charset": "latin1"}, "the charset is not utf-8"),
        ({"digest-uri": "kafka/zk-sasl-md5"}, "the digest-uri is not zookeeper/zk-sasl-md5"),
    ],
)
def test_a_response_that_does_not_match_the_challenge_is_refused(changes: dict[str, str | None], reason: str) -> None:
    exchange, challenge = begun()
    verdict = exchange.receive(answer(challenge, "bob", "secret", changes))
    assert (verdict.token, verdict.reason) == (None, reason)


def test_a_nonce_is_valid_for_one_response() -> None:
    for first in ("secret", "wrong"):
        exchange, challenge = begun()
        exchange.receive(answer(challenge, "bob", first))
        verdict = exchange.receive(answer(challenge, "bob", "secret"))
        assert verdict.token is None
        assert verdict.reason.startswith("the exchange has ended")


@pytest.mark.parametrize("token", [b"x", b"=", b'a="', b'a="\\"', b'a="b"c', b"qop=auth,QOP=auth", b"\xff" * 4000])
def test_garbage_is_refused_with_a_reason_that_does_not_repeat_it(token: bytes) -> None:
    exchange, _ = begun()
    verdict = exchange.receive(token)
    assert verdict.token is None and verdict.reason
    assert len(verdict.reason) < 100


def test_a_token_has_a_bound() -> None:
    verdict = begun()[0].receive(b"," * (TOKEN_BYTES_MAX + 1))
    assert verdict.reason == "a token of 4097 bytes, expected at most 4096"
