"""Builds a `ServerConfig` and the startup warnings from flag values.

A ConfigError lists all the problems that were found, one per line.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from etcdcore.config.errors import ConfigError
from etcdcore.config.flags.deprecations import deprecation
from etcdcore.config.flags.table import GATES_REFUSED, KNOWN, NO_EFFECT, REFUSED, Flag
from etcdcore.config.flags.values import GATE_GROUPS, SWITCH, Value, parse_gates, parse_value
from etcdcore.config.settings import (
    CLIENT_URLS_DEFAULT,
    PEER_URLS_DEFAULT,
    QUOTA_BYTES_MAX,
    REQUEST_BYTES_MAX,
    DiscoveryConfig,
    ServerConfig,
    TlsConfig,
)

GATES_ON_BY_DEFAULT: Final = frozenset(("TxnModeWriteWithSharedBuffer",))
_DEFAULT_OUTSIDE: Final = {
    "bcrypt_cost": (4, 31),
    "auth_token_ttl": (1, 1 << 64),
    "compaction_batch_limit": (1, 1 << 63),
    "snapshot_count": (1, 1 << 64),
    "backend_batch_limit": (1, 1 << 63),
    "max_concurrent_streams": (1, 1 << 63),
    "backend_batch_interval_s": (1e-9, float("inf")),
    "warning_apply_duration_s": (0, float("inf")),
}
"""The valid (lowest, highest) range of some settings. As in etcd, a setting that is out of range gets its default."""
_CLAMPED_TO: Final = {
    "compaction_sleep_interval_s": (0.0, float("inf")),
    "max_request_bytes": (0, REQUEST_BYTES_MAX),
    "quota_backend_bytes": (-float("inf"), QUOTA_BYTES_MAX),
}
"""Maps settings to (lowest, highest) bounds. A value outside is not an error, and is replaced by the nearest bound."""
_KNOWN_TEXTS: Final = {"metrics": ("basic", "extensive"), "log_level": ("info",), "log_format": ("json",)}
"""For some string settings, the values that etcdcore expects. The first value is the default.

An empty value is replaced by the default, with a warning. For `metrics`, any unexpected value is replaced too.
"""
_GATE_PREFIX: Final = "feature-gates:"


@dataclass(frozen=True, slots=True)
class Settings:
    """The validated configuration, and the warnings (`notes`) to log once logging is set up."""

    config: ServerConfig
    notes: tuple[str, ...]
    values: Mapping[str, Value]
    """The values that were set, by flag name. A deprecated flag is listed under its replacement's name."""
    gates: Mapping[str, bool]
    """The feature gates that the user has set, by name. True means enabled."""


def build_settings(values: Mapping[str, Value], notes: list[str]) -> Settings:
    """Builds the settings from `values`, which holds only the flags that were set, by name. Raises ConfigError."""
    errors: list[str] = []
    named = _follow_renames(values, notes, errors)
    fields: dict[str, Any] = {}  # Any: the fields' types differ; a test checks them against ServerConfig.
    client_tls: dict[str, Any] = {}
    peer_tls: dict[str, Any] = {}
    discovery: dict[str, Any] = {}
    for name, value in named.items():
        flag = KNOWN[name]
        if flag.effect == REFUSED:
            if value != parse_value(flag.kind, flag.default):
                errors.append(f"--{name} is not supported: {flag.reason}")
            continue
        if flag.effect == NO_EFFECT:
            if value != parse_value(flag.kind, flag.default):
                notes.append(f"--{name} has no effect: {flag.reason}")
            continue
        section, _, key = flag.field.rpartition(".")
        if section in ("client_tls", "tls"):
            client_tls[key] = value
        if section in ("peer_tls", "tls"):
            peer_tls[key] = value
        if section == "discovery":
            discovery[key] = value
        if not section:
            fields[key] = value
    if not fields.get("advertise_client_urls") and "listen_client_urls" in fields:
        errors.append(
            "--listen-client-urls needs --advertise-client-urls too; give the URLs at which clients reach this member"
        )
    fields.setdefault("advertise_client_urls", CLIENT_URLS_DEFAULT)
    fields.setdefault("listen_peer_urls", PEER_URLS_DEFAULT)
    if not fields.get("listen_client_urls", CLIENT_URLS_DEFAULT):
        errors.append("--listen-client-urls must name at least one URL, as in http://127.0.0.1:2379")
    fields["feature_gates"] = _gates(named, errors)
    _replace_unusable(fields, notes)
    for name in ("compact-hash-check-time", "experimental-compact-hash-check-time"):
        time_s = values.get(name, 1)
        if isinstance(time_s, int | float) and time_s <= 0:
            errors.append(f"--{name} must be positive, got {time_s:g}s")
    outputs = _texts(named.get("log-outputs", ()))
    if len(outputs) > 1 and "default" in outputs:
        errors.append("--log-outputs: 'default' among several is not supported; name stderr instead")
    if discovery and fields.get("initial_cluster") == KNOWN["initial-cluster"].default:
        del fields["initial_cluster"]  # etcd clears it too.
    if discovery.get("endpoints") and fields.get("initial_cluster"):
        errors.append("--initial-cluster and --discovery-endpoints both define the first members; give only one")
    if errors:
        raise ConfigError("\n".join(errors))
    fields["discovery"] = DiscoveryConfig(**discovery)
    config = ServerConfig(**fields)
    config = replace(config, client_tls=TlsConfig(**client_tls), peer_tls=TlsConfig(**peer_tls))
    if config.name == "default":
        notes.append("this member is named 'default'; give each member its own --name")
    gates = parse_gates(_texts(named.get("feature-gates", ())))
    return Settings(config, tuple(notes), named, gates)


def _replace_unusable(fields: dict[str, Any], notes: list[str]) -> None:  # Any: as above
    """Replaces unusable values by the default or the nearest bound, as etcd does, and adds a warning for each."""
    for setting, (lowest, highest) in _DEFAULT_OUTSIDE.items():
        value = fields.get(setting)
        if value is not None and not lowest <= value <= highest:
            del fields[setting]
            notes.append(f"{_flag_of(setting)}={value} is not usable; the default is used instead")
    for setting, (lowest, highest) in _CLAMPED_TO.items():
        value = fields.get(setting)
        if value is not None and not lowest <= value <= highest:
            fields[setting] = min(max(value, lowest), highest)
            notes.append(f"{_flag_of(setting)}={value} is out of range; {fields[setting]} is used instead")
    for setting, choices in _KNOWN_TEXTS.items():
        value = fields.get(setting)
        if value is not None and value not in choices and (not value or setting == "metrics"):
            del fields[setting]
            flag = setting.replace("_", "-")
            notes.append(f"--{flag}={value!r} is none of {', '.join(choices)}: {choices[0]} is used")


def _flag_of(setting: str) -> str:
    return "--" + setting.removesuffix("_s").replace("_", "-")


def _follow_renames(values: Mapping[str, Value], notes: list[str], errors: list[str]) -> dict[str, Value]:
    named: dict[str, Value] = {}
    gates: list[str] = []
    for name, value in values.items():
        if line := deprecation(KNOWN[name]):
            notes.append(line)
        successor = KNOWN[name].renamed
        if not successor:
            named[name] = value
            continue
        gate = successor.removeprefix(_GATE_PREFIX)
        is_gate = gate != successor
        wanted = "feature-gates" if is_gate else successor
        option = f"--feature-gates={gate}=true" if is_gate else f"--{successor}"
        if wanted in values and (not is_gate or gate in parse_gates(_texts(values["feature-gates"]))):
            errors.append(f"--{name} and --{wanted} set the same thing; keep only {option}")
            continue
        if is_gate:
            gates.append(f"{gate}={'true' if value is True else 'false'}")
        else:
            named[successor] = value
    if gates:
        named["feature-gates"] = (*_texts(values.get("feature-gates", ())), *gates)
    return named


def _gates(named: Mapping[str, Value], errors: list[str]) -> tuple[str, ...]:
    asked = parse_gates(_texts(named.get("feature-gates", ())))
    on = set(GATES_ON_BY_DEFAULT)
    for gate, is_on in asked.items():
        if is_on and gate in GATES_REFUSED:
            errors.append(f"--feature-gates={gate}=true is not supported: {GATES_REFUSED[gate]}")
        elif is_on and gate == "AllAlpha":
            errors.append(
                "--feature-gates=AllAlpha=true is not supported: it would switch LeaseCheckpoint on; "
                "name the gates you want"
            )
        elif is_on:
            on.add(gate)
        else:
            on.discard(gate)
    return tuple(sorted(on - set(GATE_GROUPS)))


def _texts(value: Value) -> tuple[str, ...]:
    assert isinstance(value, tuple), f"a list flag's value, got {value!r}"
    return value


def parse_flag(flag: Flag, text: str, where: str) -> Value:
    """Parses the value of one flag. Raises ConfigError, whose message uses `where` to say where the value came from."""
    try:
        found = parse_value(flag.kind, text)
        pieces = found if isinstance(found, tuple) else (found,)
        if flag.choices and (not pieces or not set(pieces) <= set(flag.choices)):
            raise ConfigError(f"expected one of {', '.join(flag.choices)}")
        return found
    except ConfigError as error:
        raise ConfigError(f"invalid value {text!r} for {where}: {error}") from error


def is_switch(flag: Flag) -> bool:
    """Returns whether the flag is a boolean, which needs no value."""
    return flag.kind == SWITCH
