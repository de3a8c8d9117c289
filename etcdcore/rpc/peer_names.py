"""Reads the address and the certificate name of a connection's remote end."""

import asyncio


def peer_of(transport: asyncio.BaseTransport | None) -> str:
    """Returns the remote address as `host:port`, or `unix` for a unix socket."""
    return peer_of_address(None if transport is None else transport.get_extra_info("peername"))


def peer_of_address(name: object) -> str:
    """Formats a socket address as `host:port`, or `unix` for a unix socket."""
    if isinstance(name, tuple) and len(name) >= 2:
        host = f"[{name[0]}]" if ":" in str(name[0]) else name[0]
        return f"{host}:{name[1]}"
    return "unix"


def common_name_of(transport: asyncio.BaseTransport | None) -> str:
    """Returns the common name of the client's verified certificate, or an empty string if there is none."""
    certificate = None if transport is None else transport.get_extra_info("peercert")
    if not certificate:
        return ""
    for names in certificate.get("subject", ()):
        for kind, value in names:
            if kind == "commonName":
                return str(value)
    return ""
