"""Tests that the TLS alert is captured when the handshake with a client fails."""

import ssl
from pathlib import Path

import pytest

from etcdcore.tls.context import TellingContext, capture_alert
from tests.certificates import Authority

ALERT = 0x15


def test_the_alert_is_captured_when_a_handshake_fails(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    pair = authority.issue("server")
    context = TellingContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair.cert_file, pair.key_file)
    context.load_verify_locations(authority.ca_file)
    context.verify_mode = ssl.CERT_REQUIRED
    stranger = ssl.create_default_context(cafile=authority.ca_file)
    stranger.maximum_version = ssl.TLSVersion.TLSv1_2
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = stranger.wrap_bio(to_client, to_server, server_hostname="localhost")
    alert = capture_alert()
    server = context.wrap_bio(to_server, to_client, server_side=True)
    with pytest.raises(ssl.SSLError, match="did not return a certificate"):
        for _ in range(4):
            for end in (client, server):
                try:
                    end.do_handshake()
                except ssl.SSLWantReadError:
                    assert alert.data == b""
    assert alert.data[0] == ALERT
    to_client.write(alert.data)
    with pytest.raises(ssl.SSLError, match="ALERT_HANDSHAKE_FAILURE"):
        client.do_handshake()
