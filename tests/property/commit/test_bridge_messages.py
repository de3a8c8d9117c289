"""Tests that messages between servers round-trip, and that other bytes raise only MessageFormatError."""

from hypothesis import given
from hypothesis import strategies as st

from zkbridge.commit.bridge_messages import (
    AttachSession,
    BridgeMessage,
    MessageFormatError,
    OpenSession,
    SessionTouches,
    TouchesAcknowledged,
    UnderFence,
    WriteRequest,
    decode_messages,
    encode_message,
)
from zkbridge.tree.acl import Credentials

_uint64 = st.integers(0, 2**64 - 1)
_int64 = st.integers(-(2**63), 2**63 - 1)
_int32 = st.integers(-(2**31), 2**31 - 1)
_text = st.text(max_size=20)
_credentials = st.builds(
    Credentials, st.lists(st.tuples(_text, _text), max_size=3, unique=True).map(tuple), st.booleans()
)
_messages = st.one_of(
    st.builds(WriteRequest, _uint64, _uint64, _int64, _int32, _credentials, st.binary(max_size=50)),
    st.builds(OpenSession, _uint64, _uint64, _int64, _int32, st.binary(max_size=20)),
    st.builds(AttachSession, _uint64, _uint64, _int64, _int32, st.binary(max_size=20)),
    st.builds(SessionTouches, _uint64, st.lists(_int64, max_size=5)),
    st.builds(TouchesAcknowledged, _uint64),
    st.builds(UnderFence, st.binary(max_size=20)),
)


def _fields(message: BridgeMessage) -> dict[str, object]:
    names = [name for kind in type(message).__mro__ for name in getattr(kind, "__slots__", ())]
    values = {name: getattr(message, name) for name in names}
    if isinstance(message, WriteRequest):
        values["credentials"] = (message.credentials.added, message.credentials.is_super)
    return values


@given(st.lists(_messages, max_size=4))
def test_messages_come_out_as_they_went_in(messages: list[BridgeMessage]) -> None:
    decoded = decode_messages(b"".join(map(encode_message, messages)))
    assert [(type(message), _fields(message)) for message in decoded] == [
        (type(message), _fields(message)) for message in messages
    ]


@given(st.binary(max_size=100), st.lists(_messages, max_size=2), st.integers(0, 200))
def test_other_bytes_are_messages_or_one_typed_error(garbage: bytes, messages: list[BridgeMessage], kept: int) -> None:
    for data in (garbage, b"".join(map(encode_message, messages))[:kept] + garbage):
        try:
            decode_messages(data)
        except MessageFormatError:
            continue
