"""Tests the resolution of host names."""

import socket

import pytest

from zkbridge.config.addresses import resolve

SIX = (socket.AF_INET6, socket.SOCK_STREAM, 6, "", ("::1", 0, 0, 0))
FOUR = (socket.AF_INET, socket.SOCK_STREAM, 6, "", ("127.0.0.1", 0))


@pytest.mark.parametrize(("found", "expected"), [([SIX, FOUR], "127.0.0.1"), ([SIX], "::1"), ([FOUR], "127.0.0.1")])
def test_a_name_resolves_to_its_ipv4_address_as_in_java(
    found: list[object], expected: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: found)
    assert resolve("localhost") == expected


def test_an_unknown_name_resolves_to_an_empty_address() -> None:
    assert resolve("no such host") == ""
