"""Reloading of certificate files that are replaced while a client runs."""

import os
from pathlib import Path

import pytest

from etcdcore.client import certificates
from etcdcore.client.certificates import Certificates, ClientTls


def _read(tls: ClientTls) -> bytes:
    return Path(tls.ca_file).read_bytes() if tls.ca_file else b"the system's"


def test_new_files_are_loaded_once_they_are_complete(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(certificates, "FILE_CHECK_INTERVAL_S", 0.0)
    file = tmp_path / "ca.pem"
    file.write_bytes(b"old")
    held = Certificates(ClientTls(str(file)), _read)
    assert not held.have_changed()
    file.unlink()
    assert not held.have_changed() and held.loaded() == b"old"
    file.write_bytes(b"new")
    os.utime(file, (1, 1))
    assert [held.have_changed(), held.have_changed()] == [True, False]
    assert held.loaded() == b"new"


def test_without_files_the_systems_cas_are_trusted() -> None:
    held = Certificates(None, _read)
    assert held.loaded() == b"the system's" and not held.have_changed()
