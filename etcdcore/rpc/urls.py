"""Parses listen URLs in etcd's formats: `http://host:port`, `https://host:port`, `unix://path`, `unixs://path`."""

from dataclasses import dataclass
from urllib.parse import urlsplit


class ListenUrlError(ValueError):
    """A listen URL is malformed."""


@dataclass(frozen=True, slots=True)
class ListenAddress:
    """A TCP address or the path of a unix socket. An empty host means all addresses, and port 0 any free port."""

    host: str
    port: int
    unix_path: str
    is_secure: bool


def parse_listen_url(url: str) -> ListenAddress:
    """Parses a listen URL, or raises ListenUrlError. As in etcd, `unix://host:port` is a relative file path."""
    scheme, separator, rest = url.partition("://")
    if not separator or scheme not in {"http", "https", "unix", "unixs"}:
        raise ListenUrlError(f"a listen URL must start with http://, https://, unix:// or unixs://, got {url!r}")
    if scheme.startswith("unix"):
        if not rest:
            raise ListenUrlError(f"a unix listen URL must have a path, got {url!r}")
        return ListenAddress("", 0, rest, scheme == "unixs")
    parts = urlsplit(url)
    try:
        port = parts.port
    except ValueError as error:
        raise ListenUrlError(f"the port of a listen URL must be a number up to 65535, got {url!r}") from error
    if port is None:
        raise ListenUrlError(f"a listen URL must have a port, got {url!r}")
    return ListenAddress(parts.hostname or "", port, "", scheme == "https")
