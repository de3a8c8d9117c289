"""Tests reading etcd's YAML configuration file, including nested sections and durations in nanoseconds."""

from pathlib import Path

import pytest

from etcdcore.config.errors import ConfigError
from etcdcore.config.flags.config_file import read_config_file
from etcdcore.config.flags.settings import build_settings
from etcdcore.config.flags.values import Value
from etcdcore.config.settings import CLIENT_URLS_DEFAULT


def _read(tmp_path: Path, text: str, notes: list[str] | None = None) -> dict[str, Value]:
    path = tmp_path / "etcd.yaml"
    path.write_text(text)
    return read_config_file(path, notes if notes is not None else [])


def test_keys_are_flags_and_durations_are_nanoseconds(tmp_path: Path) -> None:
    values = _read(
        tmp_path,
        "name: s1\nheartbeat-interval: 200\nlisten-client-urls: http://a:1,http://b:2\n"
        "watch-progress-notify-interval: 5000000000\ngrpc-keepalive-timeout: 2e10\nlog-outputs: [stderr]\ncors:\n",
    )
    assert values == {
        "name": "s1",
        "heartbeat-interval": 200,
        "listen-client-urls": ("http://a:1", "http://b:2"),
        "watch-progress-notify-interval": 5.0,
        "grpc-keepalive-timeout": 20.0,
        "log-outputs": ("stderr",),
        "advertise-client-urls": CLIENT_URLS_DEFAULT,
    }


def test_discovery_has_sections_in_its_section(tmp_path: Path) -> None:
    """The nested sections follow etcd's v3discovery.DiscoveryConfig and clientv3.ConfigSpec."""
    client = (
        "{endpoints: [a, b], dial-timeout: 1000000000, secure: {cacert: c, insecure-transport: false}, "
        "auth: {username: u, password: p}}"
    )
    values = _read(tmp_path, f"discovery-config: {{token: t, client: {client}}}")
    discovery = build_settings(values, []).config.discovery
    assert (discovery.token, discovery.endpoints, discovery.dial_timeout_s) == ("t", ("a", "b"), 1.0)
    assert (discovery.cacert, discovery.insecure_transport) == ("c", False)
    assert (discovery.user, discovery.password) == ("u", "p")


def test_json_is_yaml(tmp_path: Path) -> None:
    values = _read(tmp_path, '{"name": "s1", "force-new-cluster": true}')
    assert (values["name"], values["force-new-cluster"]) == ("s1", True)


def test_the_tls_sections_are_those_of_the_two_ports(tmp_path: Path) -> None:
    values = _read(
        tmp_path,
        "client-transport-security:\n  cert-file: c\n  client-cert-auth: true\n"
        "peer-transport-security:\n  cert-file: p\n  allowed-cn: [x]\n",
    )
    del values["advertise-client-urls"]
    assert values == {"cert-file": "c", "client-cert-auth": True, "peer-cert-file": "p", "peer-cert-allowed-cn": ("x",)}


def test_client_tls_settings_without_a_flag_are_applied(tmp_path: Path) -> None:
    values = _read(tmp_path, "client-transport-security:\n  allowed-cn: [x]\n")
    assert build_settings(values, []).config.client_tls.allowed_cns == ("x",)


def test_an_unknown_key_is_ignored_with_a_warning(tmp_path: Path) -> None:
    notes: list[str] = []
    values = _read(tmp_path, "nonsense-key: 1\ncert-file: x\nNAME: s1\nsocket-options: {other: 1}\n", notes)
    assert values["name"] == "s1" and "cert-file" not in values
    assert [note.split("'")[1] for note in notes] == ["nonsense-key", "cert-file", "socket-options: other"]
    assert "belongs under client-transport-security" in notes[1]


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("heartbeat-interval: fast", "heartbeat-interval: expected a whole number"),
        ("grpc-keepalive-timeout: 20s", "number of nanoseconds"),
        ("name: 5", "put the value in quotes"),
        ("log-outputs: stderr", "expected a list"),
        ("pre-vote: 3", "pre-vote: expected true or false"),
        ("peer-transport-security: 5", "expected keys and values"),
        ("- a", "expected keys and values"),
        ("a: [", "not YAML"),
    ],
)
def test_an_error_names_the_file(tmp_path: Path, text: str, error: str) -> None:
    with pytest.raises(ConfigError, match=error) as caught:
        _read(tmp_path, text)
    assert "etcd.yaml" in str(caught.value)


@pytest.mark.parametrize(
    "content",
    [
        *("name: zürich\r\n".encode(encoding) for encoding in ("utf-8-sig", "utf-16", "utf-32")),
        "# Zürich\n".encode("latin-1") + "name: zürich\n".encode(),
    ],
)
def test_the_encoding_of_the_file_does_not_change_a_value(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "etcd.yaml").write_bytes(content)
    assert read_config_file(tmp_path / "etcd.yaml", [])["name"] == "zürich"


def test_a_value_that_is_not_utf8_is_refused_with_its_line(tmp_path: Path) -> None:
    (tmp_path / "etcd.yaml").write_bytes("name: a\ndata-dir: zürich\n".encode("latin-1"))
    with pytest.raises(ConfigError, match="line 2: invalid UTF-8"):
        read_config_file(tmp_path / "etcd.yaml", [])
