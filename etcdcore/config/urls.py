"""Parses the URLs that a server listens on or advertises."""

from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from etcdcore.config.errors import ConfigError

URL_SCHEMES: Final = ("http", "https", "unix", "unixs")


@dataclass(frozen=True, slots=True)
class Url:
    """A URL to listen on or to advertise. For unix and unixs, `host` is empty and `path` is set."""

    scheme: str
    host: str
    port: int
    path: str = ""

    @property
    def is_secure(self) -> bool:
        return self.scheme in ("https", "unixs")

    @property
    def is_unix(self) -> bool:
        return self.scheme.startswith("unix")

    def __str__(self) -> str:
        if self.is_unix:
            return f"{self.scheme}://{self.path}"
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.scheme}://{host}:{self.port}"


def parse_url(text: str) -> Url:
    """Parses `http://host:port`, `https://host:port`, `unix://path` or `unixs://path`. Raises ConfigError."""
    try:
        parts = urlsplit(text)
        host, port = parts.hostname or "", parts.port
    except ValueError as error:
        raise ConfigError(f"{text!r} is not a URL ({error}); expected one such as http://127.0.0.1:2379") from error
    if parts.scheme not in URL_SCHEMES:
        raise ConfigError(f"URL scheme must be one of {', '.join(URL_SCHEMES)}, as in http://127.0.0.1:2379: {text!r}")
    if parts.scheme.startswith("unix"):
        path = parts.netloc + parts.path
        if not path:
            raise ConfigError(f"a {parts.scheme} URL names a socket's path, as in unix:///run/etcd.sock: {text!r}")
        return Url(parts.scheme, "", 0, path)
    if port is None:
        raise ConfigError(f"URL must have a host and a port, as in http://127.0.0.1:2379: {text!r}")
    if parts.path not in ("", "/") or parts.query or parts.fragment:
        raise ConfigError(f"URL must not have a path, a query or a fragment: {text!r}")
    return Url(parts.scheme, host, port)
