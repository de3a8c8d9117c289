"""Reads the settings for keeping the tree in an external etcd cluster: `--etcd-endpoints` and the related flags."""

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from zkbridge.config.sources import Sources
from zkbridge.config.table import settings
from zkbridge.config.table.setting import from_setting

_ENDPOINT: Final = re.compile(r"(https?://)?(\[[0-9a-fA-F:]+\]|[^:/\[\]]+):\d{1,5}/?|unixs?:.+")
_FILE_SETTINGS: Final = (settings.ETCD_CACERT, settings.ETCD_CERT, settings.ETCD_KEY)


@dataclass(frozen=True, slots=True)
class ExternalEtcd:
    """The endpoints, credentials and request limits of an external etcd cluster."""

    endpoints: tuple[str, ...]
    user: str = from_setting(settings.ETCD_USER)
    password: str = from_setting(settings.ETCD_PASSWORD)
    ca_file: str = from_setting(settings.ETCD_CACERT)
    cert_file: str = from_setting(settings.ETCD_CERT)
    key_file: str = from_setting(settings.ETCD_KEY)
    operations_max: int = from_setting(settings.ETCD_MAX_TXN_OPS)
    request_bytes_max: int = from_setting(settings.ETCD_MAX_REQUEST_BYTES)
    is_merging: bool = from_setting(settings.ETCD_MERGE)

    @property
    def certificates(self) -> tuple[str, str, str] | None:
        """The paths of the CA file, the client certificate and its key; None if the connection does not use TLS."""
        has_tls = bool(self.ca_file or self.cert_file) or any(one.startswith("https") for one in self.endpoints)
        return (self.ca_file, self.cert_file, self.key_file) if has_tls else None


def _split(text: str) -> tuple[str, ...]:
    return tuple(endpoint.strip() for endpoint in text.split(","))


def endpoints_of(text: str) -> tuple[str, ...]:
    """Parses `HOST:PORT,...` into endpoints. Returns an empty tuple for any other text, such as a directory name."""
    endpoints = _split(text)
    return endpoints if all(_ENDPOINT.fullmatch(endpoint) for endpoint in endpoints) else ()


def external_etcd(sources: Sources) -> ExternalEtcd | None:
    """Returns the settings of the external etcd cluster, or None if --etcd-endpoints is not set."""
    text = sources.text(settings.ETCD_ENDPOINTS)
    files = {setting.flag_name: path for setting in _FILE_SETTINGS if (path := sources.text(setting))}
    if not text:
        sources.errors.extend(f"--{name} {path}: needs --etcd-endpoints" for name, path in files.items())
        return None
    etcd = ExternalEtcd(_split(text), **sources.field_values(ExternalEtcd))
    for endpoint in etcd.endpoints:
        if _ENDPOINT.fullmatch(endpoint) is None:
            sources.errors.append(f"--etcd-endpoints: {endpoint!r}, expected HOST:PORT, as in 10.0.0.1:2379")
    for name, path in files.items():
        if not Path(path).is_file():
            sources.errors.append(f"--{name} {path}: there is no such file")
    if bool(etcd.cert_file) != bool(etcd.key_file):
        sources.errors.append("--etcd-cert and --etcd-key: give both or neither")
    if bool(etcd.user) != bool(etcd.password):
        sources.errors.append("--etcd-user and --etcd-password: give both or neither")
    if sources.text(settings.ETCD_ADDR):
        sources.errors.append("--etcd-addr: there is no embedded store to serve with --etcd-endpoints; remove one")
    return etcd
