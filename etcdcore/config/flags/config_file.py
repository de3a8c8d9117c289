"""Reads etcd's configuration file, which is YAML or JSON.

Most keys are flag names. The TLS, socket and discovery settings are nested in sections and have their own key names.
Durations are in nanoseconds.

This module accepts and refuses the same files as etcd. Types are strict: a quoted number is not a number. Unknown keys
are ignored as in etcd, but with a warning.
Source: etcd server/embed/config.go, configFromFile; Go's encoding/json.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from etcdcore.config.errors import ConfigError
from etcdcore.config.flags.settings import parse_flag
from etcdcore.config.flags.table import FLAGS, IGNORED, KNOWN, MASKER, Flag
from etcdcore.config.flags.values import DURATION, SIGNED, SWITCH, UNSIGNED, Value
from etcdcore.config.settings import CLIENT_URLS_DEFAULT
from etcdcore.masking import MASK, resembles_secret
from etcdcore.spelling import closest, did_you_mean
from etcdcore.text_files import read_text

FILE_BYTES_MAX: Final = 1 << 20

_SECURITY: Final = {
    "cert-file": "cert-file",
    "key-file": "key-file",
    "client-cert-file": "client-cert-file",
    "client-key-file": "client-key-file",
    "client-cert-auth": "client-cert-auth",
    "trusted-ca-file": "trusted-ca-file",
    "auto-tls": "auto-tls",
    "allowed-cn": "cert-allowed-cn",
    "allowed-hostname": "cert-allowed-hostname",
    "skip-client-san-verification": "skip-client-san-verification",
    # These two keys are extensions: etcd takes a revocation list only as a flag.
    "client-crl-file": "client-crl-file",
    "crl-file": "client-crl-file",
}
_PEERS: Final = "peer-transport-security"
_DISCOVERY: Final = "discovery-config"
_SECTIONS: Final = {
    "client-transport-security": _SECURITY
    | {
        "allowed-cn": "client-cert-allowed-cn",
        "allowed-hostname": "client-cert-allowed-hostname",
        "skip-client-san-verification": "client-skip-client-san-verification",
    },
    _PEERS: {key: f"peer-{name}" for key, name in _SECURITY.items()}
    | {"client-crl-file": "peer-crl-file", "crl-file": "peer-crl-file"},
    "socket-options": {"reuse-port": "socket-reuse-port", "reuse-address": "socket-reuse-address"},
    _DISCOVERY: {"token": "discovery-token"},
}
_DISCOVERY_KEYS: Final = ("discovery-srv", "discovery-srv-name", "discovery-proxy")
_DISCOVERY_CLIENT: Final = {
    "endpoints": "discovery-endpoints",
    "dial-timeout": "discovery-dial-timeout",
    "request-timeout": "discovery-request-timeout",
    "keepalive-time": "discovery-keepalive-time",
    "keepalive-timeout": "discovery-keepalive-timeout",
}
_DISCOVERY_SECURE: Final = {
    "cert": "discovery-cert",
    "key": "discovery-key",
    "cacert": "discovery-cacert",
    "insecure-transport": "discovery-insecure-transport",
    "insecure-skip-tls-verify": "discovery-insecure-skip-tls-verify",
}
_DISCOVERY_AUTH: Final = {"username": "discovery-user", "password": "discovery-password"}
_SUBSECTIONS: Final = {
    (_DISCOVERY, "client"): _DISCOVERY_CLIENT,
    (f"{_DISCOVERY}: client", "secure"): _DISCOVERY_SECURE,
    (f"{_DISCOVERY}: client", "auth"): _DISCOVERY_AUTH,
}
_SECTION_FLAGS: Final = {name: key for key, section in _SECTIONS.items() for name in section.values() if name}
_FLAGS_ONLY: Final = {
    *_SECTION_FLAGS,
    *_DISCOVERY_CLIENT.values(),
    *(name for name in FLAGS if name.startswith("discovery-") and name not in _DISCOVERY_KEYS),
    *(flag.name for flag in IGNORED),
    "client-crl-file",
    "peer-crl-file",
    "raft-read-timeout",
    "raft-write-timeout",
    "experimental-snapshot-catchup-entries",
}
"""The flags whose names are not valid as top-level keys of the configuration file."""
_KEYS: Final = {name: name for name in FLAGS if name not in _FLAGS_ONLY} | {
    "experimental-snapshot-catch-up-entries": "experimental-snapshot-catchup-entries"
}
_FOLDED: Final = {key.lower(): key for key in (*_KEYS, *_SECTIONS)}
_IS_LIST_IN_FILE: Final = frozenset(("cipher-suites", "log-outputs", "discovery-endpoints")) | {
    name for name in _SECTION_FLAGS if name.endswith(("-allowed-cn", "-allowed-hostname"))
}
_EMPTY_IS_UNSET: Final = frozenset(("initial-cluster-state", "cors", "host-whitelist", "feature-gates", "data-dir")) | {
    name for name in FLAGS if name.endswith("-urls")
}
_INTEGER_BITS: Final = 64


def read_config_file(path: Path, notes: list[str]) -> dict[str, Value]:
    """Returns the file's values by flag name, and appends a warning to `notes` for each unknown key.

    Raises ConfigError with the names of the file and the key.
    """
    from etcdcore.config.flags.go_yaml import YamlError, read_yaml

    try:
        document = read_yaml(read_text(path, not_utf8="replace", bytes_max=FILE_BYTES_MAX))
    except OSError as error:
        raise ConfigError(f"{path}: can't be read ({error.strerror}); give --config-file a readable file") from error
    except YamlError as error:
        raise ConfigError(f"{path}: not YAML: {error}") from error
    if document is None:
        document = {}
    if not isinstance(document, Mapping):
        raise ConfigError(f"{path}: expected keys and values, as in name: infra1")
    reader = _Reader(notes)
    try:
        for key, content in document.items():
            reader.read(str(key), content)
    except ConfigError as error:
        raise ConfigError(f"{path}: {error}") from error
    # Unlike a command line, a file may set listen-client-urls without this key.
    reader.values.setdefault("advertise-client-urls", CLIENT_URLS_DEFAULT)
    return reader.values


class _Reader:
    """Collects the values of a configuration file in `values`, key by key."""

    def __init__(self, notes: list[str]) -> None:
        self.values: Final[dict[str, Value]] = {}
        self._notes: Final = notes

    def read(self, key: str, content: object) -> None:
        # As in Go's encoding/json, an exact match wins, and otherwise case is ignored.
        known = key if key in _KEYS or key in _SECTIONS else _FOLDED.get(key.lower(), "")
        if known in _SECTIONS:
            self._read_section(known, _SECTIONS[known], content)
        elif known:
            self._set(known, _KEYS[known], content)
        else:
            self._warn_unknown(key, _SECTION_FLAGS.get(key, ""))

    def _read_section(self, where: str, section: Mapping[str, str], content: object) -> None:
        if content is None and where != _PEERS:
            return
        if not isinstance(content, Mapping):
            raise ConfigError(f"{where}: expected keys and values, got {_described(content)}")
        for key, inner in content.items():
            name = section.get(str(key))
            subsection = _SUBSECTIONS.get((where, str(key)))
            if subsection is not None:
                self._read_section(f"{where}: {key}", subsection, inner)
            elif name is None:
                self._warn_unknown(f"{where}: {key}", "")
            else:
                self._set(f"{where}: {key}", name, inner)

    def _warn_unknown(self, key: str, section: str) -> None:
        hint = f"; in a file it belongs under {section}" if section else ""
        hint = hint or did_you_mean(closest(key, (*_KEYS, *_SECTIONS)))
        shown = MASKER.name(key)
        self._notes.append(f"key {shown!r} of the configuration file is unknown and has no effect, as in etcd{hint}")

    def _set(self, where: str, name: str, content: object) -> None:
        if content is None or (content == "" and name in _EMPTY_IS_UNSET):
            return
        if name == "v2-deprecation" and isinstance(content, str):
            content = FLAGS[name].default  # etcd ignores this key's value in a file.
        self.values[name] = _value(KNOWN[name], content, where)


def _value(flag: Flag, content: object, where: str) -> Value:
    """Checks a YAML value against the flag's type and converts it. Raises ConfigError."""
    if flag.name in _IS_LIST_IN_FILE:
        if isinstance(content, list) and all(isinstance(piece, str) for piece in content):
            return tuple(content)
        raise ConfigError(f"{where}: expected a list of texts, as in [{content if content else 'a'}], got {content!r}")
    if flag.kind == SWITCH:
        if isinstance(content, bool):
            return content
        raise ConfigError(f"{where}: expected true or false, without quotes, got {content!r}")
    if flag.kind in (UNSIGNED, SIGNED, DURATION):
        number = content if isinstance(content, int | float) and not isinstance(content, bool) else None
        if number is None or number != number or abs(number) >= 1 << _INTEGER_BITS or number != int(number):
            raise ConfigError(f"{where}: expected {_expected_number(flag)}, got {content!r}")
        return number / 1e9 if flag.kind == DURATION else parse_flag(flag, str(int(number)), where)
    if not isinstance(content, str):
        shown = MASK if flag.is_secret else repr(content)
        raise ConfigError(f"{where}: expected text, got {shown}; put the value in quotes")
    return parse_flag(flag, content, where)


def _described(content: object) -> str:
    """Formats a malformed section of the configuration file for an error message, masking possible passwords."""
    return MASK if resembles_secret(repr(content)) or ":" in str(content) else repr(content)


def _expected_number(flag: Flag) -> str:
    if flag.kind == DURATION:
        return "a whole number of nanoseconds, as 1000000000 for a second"
    return "a whole number without quotes"
