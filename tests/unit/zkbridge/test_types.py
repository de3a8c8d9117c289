"""Tests how the addresses of clients are printed."""

import pytest

from zkbridge.types import host_and_port, host_of_java


@pytest.mark.parametrize(
    ("host", "in_java", "with_port"),
    [
        ("127.0.0.1", "127.0.0.1", "127.0.0.1:5"),
        ("::1", "0:0:0:0:0:0:0:1", "[0:0:0:0:0:0:0:1]:5"),
        ("2001:db8::a0:0", "2001:db8:0:0:0:0:a0:0", "[2001:db8:0:0:0:0:a0:0]:5"),
    ],
)
def test_an_address_is_printed_as_java_does(host: str, in_java: str, with_port: str) -> None:
    """`whoami` and the four-letter words show addresses. Source: Inet6Address.getHostAddress,
    InetSocketAddress.toString.
    """
    assert host_of_java(host) == in_java
    assert host_and_port(in_java, 5) == with_port
