"""Reads and validates the addresses on which the server listens."""

import re
import socket
from ipaddress import ip_address

from zkbridge.config.sources import Sources
from zkbridge.config.table import settings
from zkbridge.config.table.setting import Text
from zkbridge.protocol.server_lines import ServerLine

__all__ = ["check_etcd_address", "client_address", "every_interface", "flag_address"]


def flag_address(sources: Sources, setting: Text, example_port: int) -> tuple[str, int] | None:
    """Parses a `HOST:PORT` flag into its host and port. Returns None if the flag is not set."""
    address = sources.text(setting)
    if not address:
        return None
    match = re.fullmatch(r"(?:\[([^\]]+)\]|([^:\[\]]*)):(\d{1,5})", address)
    if match is None or int(match[3]) > 65535:
        sources.errors.append(
            f"--{setting.flag_name} {address}: expected HOST:PORT, "
            f"as in 127.0.0.1:{example_port} or [::1]:{example_port}"
        )
        return "", 0
    return match[1] or match[2], int(match[3])


def every_interface(host: str) -> str:
    """Returns "" for the wildcard addresses 0.0.0.0 and ::, and any other host unchanged.

    A Java server listens on both IPv4 and IPv6 with either wildcard. Python does so only with the host "".
    """
    return "" if host in ("0.0.0.0", "::", "[::]") else host


def client_address(
    sources: Sources, member: ServerLine | None, my_id: int | None, is_secure: bool = False
) -> tuple[str, int | None]:
    """Returns the host and port on which the server accepts plaintext clients.

    They come from --client-addr, else from clientPort, else from this server's server.N line (`member`). Unlike in
    ZooKeeper, that line is used even if there is no file `myid`.

    `is_secure` means that the server also has a TLS port. The plaintext port is then optional, and None if it is not
    set.
    """
    address = flag_address(sources, settings.CLIENT_ADDR, settings.CLIENT_PORT_DEFAULT)
    if address is not None:
        return address
    if not sources.has_file:
        host = sources.host(settings.CLIENT_PORT_ADDRESS) or settings.CLIENT_HOST_DEFAULT
        return every_interface(host), settings.CLIENT_PORT_DEFAULT
    host = sources.text(settings.CLIENT_PORT_ADDRESS)
    port = sources.number(settings.CLIENT_PORT)
    client = None if member is None or my_id not in (None, member.server_id) else member.client
    # ZooKeeper treats port 0 as unset, and some files use that to disable the plaintext port.
    if port > 0 or (port == 0 and (host or not is_secure)):
        host = sources.host(settings.CLIENT_PORT_ADDRESS)
        if client is None or my_id is None:
            return every_interface(host), port
        if port != client[1] or (every_interface(host) and not _is_same_host(host, client[0])):
            sources.errors.append(
                f"{sources.path}: clientPort: {host or '*'}:{port} is not the client address of the server.{my_id} "
                f"line, {client[0]}:{client[1]}; keep one of the two"
            )
        return every_interface(client[0]), client[1]
    if host:
        sources.errors.append(f"{sources.path}: clientPortAddress: needs clientPort; add it")
    elif client is not None:
        return every_interface(client[0]), client[1]
    elif is_secure:
        return "", None
    elif member is not None and member.client is not None:
        sources.errors.append(
            f"{sources.path}: server.{member.server_id}: the file myid says {my_id}, so this line's client port "
            "belongs to another server and no client could connect; correct myid or the line, or add clientPort"
        )
    elif not sources.errors:
        sources.errors.append(f"{sources.path}: no clientPort, so no client could connect; add it or --client-addr")
    return "", 0


def _is_same_host(one: str, other: str) -> bool:
    """Returns True if two host names or addresses resolve to the same address, which is how Java compares them."""
    return (resolve(one) or one) == (resolve(other) or other)


def resolve(host: str) -> str:
    """Resolves a host name as Java does, preferring IPv4. Returns "" if the name does not resolve."""
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError:
        return ""
    return str(min(found, key=lambda each: each[0] != socket.AF_INET)[4][0])


def check_etcd_address(sources: Sources) -> None:
    """Adds an error unless --etcd-addr is unset or HOST:PORT. As in etcd, HOST is an IP address or localhost."""
    address = sources.text(settings.ETCD_ADDR)
    if address:
        match = re.fullmatch(r"(?:\[([^\]]+)\]|([^:\[\]]*)):(\d{1,5})", address)
        if match is None or int(match[3]) > 65535:
            sources.errors.append(f"--etcd-addr {address}: expected HOST:PORT, as in 127.0.0.1:2379 or [::1]:2379")
        elif not _can_be_bound(match[1] or match[2]):
            sources.errors.append(
                f"--etcd-addr {address}: expected an IP address or localhost to listen on; 0.0.0.0 means all interfaces"
            )


def _can_be_bound(host: str) -> bool:
    if host in ("", "localhost"):
        return True
    try:
        ip_address(host)
    except ValueError:
        return False
    return True
