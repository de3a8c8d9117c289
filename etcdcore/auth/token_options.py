"""Parses `--auth-token`: `simple`, or `jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m`.

Source: etcd server/auth/options.go.
"""

from dataclasses import dataclass
from typing import Final

from etcdcore.config.durations import parse_duration
from etcdcore.config.errors import ConfigError

SIGN_METHODS: Final = (
    *(family + size for family in ("RS", "PS", "ES", "HS") for size in ("256", "384", "512")),
    "EdDSA",
)
TTL_S_DEFAULT: Final = 300.0


class TokenOptionsError(ConfigError):
    """The value of `--auth-token` is invalid, or refers to an invalid key file. The message explains why."""


@dataclass(frozen=True, slots=True)
class TokenOptions:
    """The parsed value of `--auth-token`. `kind` is "simple" or "jwt", and the other fields apply only to "jwt"."""

    kind: str
    sign_method: str = ""
    public_key_path: str = ""
    private_key_path: str = ""
    ttl_s: float = TTL_S_DEFAULT


def parse_token_options(text: str) -> TokenOptions:
    """Parses the value of `--auth-token`, ignoring unknown options as etcd does. Raises TokenOptionsError."""
    kind, *parts = text.split(",")
    options: dict[str, str] = {}
    for part in parts:
        name, equals, value = part.partition("=")
        if not equals or "=" in value or name in options:
            raise TokenOptionsError(f"auth token option {part!r} is not name=value, or comes twice")
        options[name] = value
    if kind == "simple":
        return TokenOptions(kind)
    if kind != "jwt":
        raise TokenOptionsError(f"auth token type must be simple or jwt, got {kind!r}")
    method = options.get("sign-method", "")
    if method not in SIGN_METHODS:
        raise TokenOptionsError(f"sign-method must be one of {', '.join(SIGN_METHODS)}, got {method!r}")
    try:
        ttl_s = parse_duration(options["ttl"]) if options.get("ttl") else TTL_S_DEFAULT
    except ConfigError as error:
        raise TokenOptionsError(f"auth token option ttl: {error}") from error
    return TokenOptions(kind, method, options.get("pub-key", ""), options.get("priv-key", ""), ttl_s)
