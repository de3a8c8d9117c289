"""Decoding of consecutive forwarded requests from several clients."""

from zkbridge import opcodes
from zkbridge.commit.bridge_messages import WriteRequest, decode_messages, encode_write
from zkbridge.tree.acl import Credentials

BOB = ("sasl", "bob")
HERE = ("ip", "::1")


def test_each_request_has_the_ids_of_its_own_client() -> None:
    """The decoder reuses the previous request's credentials, but only if the encoded credentials are identical."""
    clients = [
        Credentials((HERE,)),
        Credentials((HERE,)),
        Credentials((HERE, BOB)),
        Credentials((HERE,)),
        Credentials((HERE,), True),
        Credentials((("ip", "::"),)),
        Credentials(),
        Credentials((HERE,)),
    ]
    data = [encode_write(5, number, 7, opcodes.DELETE, client, b"1") for number, client in enumerate(clients)]
    decoded = decode_messages(b"".join(data))
    assert [
        (one.credentials.added, one.credentials.is_super, one.frame) for one in decoded if isinstance(one, WriteRequest)
    ] == [(client.added, client.is_super, b"1") for client in clients]
