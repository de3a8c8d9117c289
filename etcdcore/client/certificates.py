"""A client's TLS settings, and the reloading of its certificate files when they change."""

import os
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Generic, TypeVar, final

from etcdcore.tls.pem import Credentials, read_credentials

Loaded = TypeVar("Loaded")

FILE_CHECK_INTERVAL_S: Final = 5.0
"""The minimum time between two checks of whether the certificate files have changed."""


@dataclass(frozen=True, slots=True)
class ClientTls:
    """The TLS settings of a client: trusted CAs, and its own certificate and key. All files are PEM."""

    ca_file: str = ""
    """The trusted CAs. If empty, the system's CAs are trusted."""
    cert_file: str = ""
    key_file: str = ""
    server_name: str = ""
    """The name to verify in the server's certificate, if it differs from the endpoint's host."""
    ca_data: bytes = b""
    """The trusted CAs as PEM bytes, instead of `ca_file`."""


def credentials_of(tls: ClientTls) -> Credentials:
    """Reads the CA, certificate and key files that are configured in `tls`. Raises OSError."""
    return read_credentials(ca_file=tls.ca_file, cert_file=tls.cert_file, key_file=tls.key_file, ca_data=tls.ca_data)


@final
class Certificates(Generic[Loaded]):
    """Caches a client's TLS context or grpcio credentials, and rebuilds them when the certificate files change.

    `load` builds the cached object from the TLS settings.
    """

    def __init__(self, tls: ClientTls | None, load: Callable[[ClientTls], Loaded]) -> None:
        """Loads the certificate files. Raises OSError if they cannot be read."""
        self._tls: Final = tls
        self._load: Final = load
        self._mtimes = _mtimes_of(tls)
        self._checked_s = time.monotonic()
        self._loaded = None if tls is None else load(tls)
        self.server_name: Final = "" if tls is None else tls.server_name

    def loaded(self) -> Loaded:
        """Returns the TLS context or grpcio credentials for a new connection."""
        if self._loaded is None:
            self._loaded = self._load(ClientTls())
        return self._loaded

    def have_changed(self) -> bool:
        """Returns whether the certificate files have changed, and reloads the files if so.

        The files are checked at most once per `FILE_CHECK_INTERVAL_S`.
        """
        now_s = time.monotonic()
        if self._tls is None or now_s - self._checked_s < FILE_CHECK_INTERVAL_S:
            return False
        self._checked_s = now_s
        mtimes = _mtimes_of(self._tls)
        if mtimes == self._mtimes:
            return False
        try:
            self._loaded = self._load(self._tls)
        except OSError:
            return False  # The files are probably being written. The next check retries.
        self._mtimes = mtimes
        return True


def _mtimes_of(tls: ClientTls | None) -> tuple[float, ...]:
    """Returns the modification time of each file, or 0 for a missing one."""
    files = () if tls is None else (tls.ca_file, tls.cert_file, tls.key_file)
    return tuple([os.stat(file).st_mtime if file and os.path.exists(file) else 0.0 for file in files])
