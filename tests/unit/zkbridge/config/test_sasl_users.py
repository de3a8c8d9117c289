"""Tests how the server reads its SASL users at startup."""

from __future__ import annotations

from pathlib import Path

import pytest

from zkbridge.config.sasl import SaslSettings
from zkbridge.config.sasl_users import read_users
from zkbridge.config.sources import ConfigError

SERVER = 'Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_super="a" user_bob="b"; };'


def test_the_super_password_setting_overrides_the_jaas_file(tmp_path: Path) -> None:
    path = tmp_path / "jaas.conf"
    path.write_text(SERVER)
    assert read_users(SaslSettings(str(path))) == {"super": "a", "bob": "b"}
    assert read_users(SaslSettings(str(path), super_password="c")) == {"super": "c", "bob": "b"}
    path.write_text(SERVER.replace("user_super", "user_joe"))
    assert read_users(SaslSettings(str(path), super_password="c")) == {"joe": "a", "bob": "b"}


def test_each_error_names_the_file(tmp_path: Path) -> None:
    path = tmp_path / "jaas.conf"
    with pytest.raises(ConfigError, match=f"{path}: can't be read .No such file or directory.; give --jaas-config"):
        read_users(SaslSettings(str(path)))
    path.write_bytes(b"// \xff\n")
    with pytest.raises(ConfigError, match=f"{path}: no section Server"):
        read_users(SaslSettings(str(path)))
    path.write_text("\nServer")
    with pytest.raises(ConfigError, match=f"{path}: line 2: the end of the file, expected"):
        read_users(SaslSettings(str(path)))
