"""Tests the handshake between members: which peers a member accepts, and which reason a rejected peer is given."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdcore.errors import DecodeError
from etcdcore.transport.hello import (
    HELLO_BYTES_MAX,
    LENGTH,
    PREFACE,
    Answer,
    Hello,
    Identity,
    answer_to,
    decode_answer,
    decode_hello,
    encode_answer,
    encode_hello,
    split_object,
)

OWN = Identity(0xC, 0xA, 50, ("http://a:2380",))
HELLO = Hello(0xC, 0xB, 0xA, 7, 3, ("http://b:2380", "unix://b"))


def test_hello_and_answer_survive_encoding() -> None:
    encoded = encode_hello(HELLO)
    assert encoded.startswith(PREFACE)
    found = split_object(encoded[len(PREFACE) :] + b"frames")
    assert found is not None
    assert (decode_hello(found[0]), found[1]) == (HELLO, b"frames")
    answer = Answer(0, "no", "cluster")
    assert split_object(encode_answer(answer)[:-1]) is None
    assert decode_answer(encode_answer(answer)[LENGTH.size :]) == answer


@pytest.mark.parametrize(
    ("hello", "removed", "connected_since", "kind", "words"),
    [
        (HELLO, (), 0, "", ""),
        (HELLO, (), 7, "", ""),
        (replace(HELLO, versions=(1, 9)), (), 0, "", ""),
        (replace(HELLO, versions=(2, 9)), (), 0, "version", "upgrade the older one"),
        (replace(HELLO, cluster_id=0xD), (), 0, "cluster", "cluster ID mismatch: b is of cluster d, a of c"),
        (HELLO, (0xB,), 0, "removed", "member b has been permanently removed"),
        (replace(HELLO, target=0xE), (), 0, "target", "b wants e at a peer URL of a"),
        (replace(HELLO, sender=0xA), (), 0, "target", "member ID mismatch"),
        (HELLO, (), 8, "older", "an older incarnation of the member b"),
    ],
)
def test_a_hello_is_accepted_or_refused_with_a_specific_reason(
    hello: Hello, removed: tuple[int, ...], connected_since: int, kind: str, words: str
) -> None:
    answer = answer_to(hello, OWN, removed, connected_since)
    assert answer.kind == kind
    assert words in answer.refusal and bool(words) == bool(answer.refusal)
    assert answer.version == (0 if words else 1)


def test_an_oversized_hello_is_refused() -> None:
    with pytest.raises(DecodeError, match="hello of 65536 bytes at most"):
        split_object(LENGTH.pack(HELLO_BYTES_MAX + 1))


@given(st.one_of(st.binary(max_size=60), st.sampled_from((b"[]", b"{}", b'{"versions":[1]}', b"[" * 100_000))))
def test_garbage_raises_nothing_but_decode_error(data: bytes) -> None:
    for decode in (decode_hello, decode_answer):
        with pytest.raises(DecodeError):
            decode(data)
