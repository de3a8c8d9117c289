"""Formats session ids, zxids and network addresses as ZooKeeper prints them."""

from ipaddress import IPv6Address


def hex_of(number: int) -> str:
    """Formats a session id or zxid as `0x...`. A negative number is shown as unsigned 64 bits, as in Java."""
    return f"{number & 0xFFFFFFFFFFFFFFFF:#x}"


def host_of_java(host: str) -> str:
    """Formats an IP address like Java's getHostAddress, which writes all groups of IPv6: `0:0:0:0:0:0:0:1`."""
    if ":" not in host:
        return host
    groups = IPv6Address(host).packed.hex(":", 2).split(":")
    return ":".join([f"{int(group, 16):x}" for group in groups])


def host_and_port(host: str, port: int) -> str:
    """Formats `host:port`, with an IPv6 address in brackets."""
    return f"{bracketed(host)}:{port}"


def bracketed(host: str) -> str:
    """Encloses an IPv6 address in brackets, and returns any other host unchanged."""
    return f"[{host}]" if ":" in host else host
