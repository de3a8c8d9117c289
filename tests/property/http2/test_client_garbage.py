"""Tests that no input makes the HTTP/2 client raise, and that the way the input is split into reads has no effect."""

from hypothesis import given, settings
from hypothesis import strategies as st

from etcdcore.http2.client_connection import ClientConnection
from etcdcore.http2.codes import PREFACE
from etcdcore.http2.frames import encode_settings
from tests.property.http2.test_connection_garbage import conversations
from tests.scale import scaled
from tests.unit.etcdcore.http2.test_client_connection import REQUEST, Listener


@settings(max_examples=scaled(300), deadline=None)
@given(conversation=conversations, piece_size=st.integers(1, 64), has_settings=st.booleans())
def test_no_bytes_raise_and_fragmenting_them_changes_nothing(
    conversation: bytes, piece_size: int, has_settings: bool
) -> None:
    data = (encode_settings([]) if has_settings else b"") + conversation
    outcomes = []
    for size in (len(data), piece_size):
        listener = Listener()
        listener.connection = client = ClientConnection(listener)
        client.take_bytes()
        for number in range(4):
            stream = client.open(REQUEST)
            if number % 2:
                client.output.send_last(stream, bytes(number * 20_000))
        sent = client.take_bytes()
        for at in range(0, len(data), max(size, 1)):
            client.receive_bytes(data[at : at + size])
            sent += client.take_bytes()
            client.resume_output()
        sent += client.take_bytes()
        client.check_invariants()
        outcomes.append((listener.events, listener.bodies, client.is_broken, client.broken_text, client.can_open))
        assert not sent.startswith(PREFACE)
    assert outcomes[0] == outcomes[1]
