"""The settings of a store that is a cluster of its own: `--etcd-endpoints` and what belongs to it."""

import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from zkbridge.config.sources import Sources

OPERATIONS_MAX: Final = 128
"""etcd's default of --max-txn-ops."""
REQUEST_BYTES_MAX: Final = 1_572_864
"""etcd's default of --max-request-bytes."""
_ENDPOINT: Final = re.compile(r"(https?://)?(\[[0-9a-fA-F:]+\]|[^:/\[\]]+):\d{1,5}/?|unixs?:.+")


@dataclass(frozen=True, slots=True)
class ExternalEtcd:
    """Where the cluster is, who we are there, and what it takes."""

    endpoints: tuple[str, ...]
    user: str = ""
    password: str = field(default="", repr=False)
    ca_file: str = ""
    cert_file: str = ""
    key_file: str = ""
    operations_max: int = OPERATIONS_MAX
    request_bytes_max: int = REQUEST_BYTES_MAX
    is_merging: bool = True

    @property
    def certificates(self) -> tuple[str, str, str] | None:
        """Files of the authority, ours and its key; None without TLS."""
        has_tls = bool(self.ca_file or self.cert_file) or any(one.startswith("https") for one in self.endpoints)
        return (self.ca_file, self.cert_file, self.key_file) if has_tls else None


def _split(text: str) -> tuple[str, ...]:
    return tuple(endpoint.strip() for endpoint in text.split(","))


def endpoints_of(text: str) -> tuple[str, ...]:
    """The endpoints in `HOST:PORT,...`; none if the text is something else, as the name of a directory."""
    endpoints = _split(text)
    return endpoints if all(_ENDPOINT.fullmatch(endpoint) for endpoint in endpoints) else ()


def external_etcd(sources: Sources) -> ExternalEtcd | None:
    """None without endpoints: the store is in this process."""
    text = sources.text("etcd_endpoints", None, "")
    files = [sources.text(key, None, "") for key in ("etcd_cacert", "etcd_cert", "etcd_key")]
    if not text:
        for name, value in zip(("cacert", "cert", "key"), files, strict=True):
            if value:
                sources.errors.append(f"--etcd-{name} {value}: needs --etcd-endpoints")
        return None
    endpoints = _split(text)
    for endpoint in endpoints:
        if _ENDPOINT.fullmatch(endpoint) is None:
            sources.errors.append(f"--etcd-endpoints: {endpoint!r}, expected HOST:PORT, as in 10.0.0.1:2379")
    for name, value in zip(("cacert", "cert", "key"), files, strict=True):
        if value and not Path(value).is_file():
            sources.errors.append(f"--etcd-{name} {value}: there is no such file")
    if bool(files[1]) != bool(files[2]):
        sources.errors.append("--etcd-cert and --etcd-key: one is of no use without the other")
    user = sources.text("etcd_user", None, "")
    password = sources.text("etcd_password", None, "")
    if bool(user) != bool(password):
        sources.errors.append("--etcd-user and --etcd-password: one is of no use without the other")
    if sources.text("etcd_addr", "etcdAddress", ""):
        sources.errors.append("--etcd-addr: with --etcd-endpoints the store has its own ports; leave one out")
    return ExternalEtcd(
        endpoints,
        user,
        password,
        files[0],
        files[1],
        files[2],
        sources.number("etcd_max_txn_ops", None, OPERATIONS_MAX, least=16),
        sources.number("etcd_max_request_bytes", None, REQUEST_BYTES_MAX, least=65_536),
        sources.boolean("etcd_merge", None, True),
    )
