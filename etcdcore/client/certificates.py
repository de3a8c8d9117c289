"""Whom a client trusts and who it is, read anew when its files change."""

import os
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Generic, TypeVar, final

from etcdcore.tls.pem import Credentials, read_credentials

Loaded = TypeVar("Loaded")

FILES_PAUSE_S: Final = 5.0
"""Between two looks at the files of certificates."""


@dataclass(frozen=True, slots=True)
class ClientTls:
    """Whom to trust, and who we are; files in PEM."""

    ca_file: str = ""
    """The system's authorities without one."""
    cert_file: str = ""
    key_file: str = ""
    server_name: str = ""
    """The name that the server's certificate must have, if it is not the endpoint's."""
    ca_data: bytes = b""
    """Instead of the file with the authorities."""


def credentials_of(tls: ClientTls) -> Credentials:
    """Reads the files. Raises OSError."""
    return read_credentials(ca_file=tls.ca_file, cert_file=tls.cert_file, key_file=tls.key_file, ca_data=tls.ca_data)


@final
class Certificates(Generic[Loaded]):
    """What `load` makes of the files, as they were when they were last whole."""

    def __init__(self, tls: ClientTls | None, load: Callable[[ClientTls], Loaded]) -> None:
        """Raises OSError for files that can't be read."""
        self._tls: Final = tls
        self._load: Final = load
        self._files_at = _changed_at(tls)
        self._looked_s = time.monotonic()
        self._loaded = None if tls is None else load(tls)
        self.server_name: Final = "" if tls is None else tls.server_name

    def loaded(self) -> Loaded:
        """For a new connection."""
        if self._loaded is None:
            self._loaded = self._load(ClientTls())
        return self._loaded

    def have_changed(self) -> bool:
        """Looks at the files now and then: true once for each change."""
        now_s = time.monotonic()
        if self._tls is None or now_s - self._looked_s < FILES_PAUSE_S:
            return False
        self._looked_s = now_s
        files_at = _changed_at(self._tls)
        if files_at == self._files_at:
            return False
        try:
            self._loaded = self._load(self._tls)
        except OSError:
            return False  # They are being written; the next look finds them.
        self._files_at = files_at
        return True


def _changed_at(tls: ClientTls | None) -> tuple[float, ...]:
    """When each of the files was written; 0 for one that is not there."""
    files = () if tls is None else (tls.ca_file, tls.cert_file, tls.key_file)
    return tuple([os.stat(file).st_mtime if file and os.path.exists(file) else 0.0 for file in files])
