"""Tests the parsing of etcd endpoints."""

import pytest

from zkbridge.config.external_etcd import endpoints_of


@pytest.mark.parametrize(
    ("text", "endpoints"),
    [
        ("10.0.0.1:2379", ("10.0.0.1:2379",)),
        ("https://a:2379, b:2379", ("https://a:2379", "b:2379")),
        ("[::1]:2379", ("[::1]:2379",)),
        ("unix:/run/etcd.sock", ("unix:/run/etcd.sock",)),
        ("zookeeper-data", ()),
        ("/var/lib/zkbridge", ()),
        ("a:2379,/var/lib/zkbridge", ()),
    ],
)
def test_endpoints_are_distinguished_from_a_directory(text: str, endpoints: tuple[str, ...]) -> None:
    assert endpoints_of(text) == endpoints
