"""Finds the variables of other ZooKeeper images that enable authentication, TLS or another access restriction.

The server refuses to start unless its own settings enforce the same restriction.

Sources: docker-entrypoint.sh of the official image, Bitnami's libzookeeper.sh and zookeeper-env.sh, and Confluent's
zookeeper.properties.template.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from etcdcore.spelling import fold
from etcdcore.text_files import read_text
from zkbridge.config.table.zoo_keys import KEYS, find_key
from zkbridge.config.zoo_cfg import PREFIX

__all__ = ["AskedRestriction", "asked_restrictions"]

_SASL_REQUIRED: Final = "sessionRequireClientSASLAuth"
_VALUES: Final = {
    "ZOO_4LW_COMMANDS_WHITELIST": "4lw.commands.whitelist",
    "ZOO_ADMIN_SERVER_ADDRESS": "admin.serverAddress",
    "ZOO_ADMINSERVER_ENABLED": "admin.enableServer",
    "ZOO_MAX_CLIENT_CNXNS": "maxClientCnxns",
    "ZOO_MAX_CNXNS": "maxCnxns",
    "ZOO_TLS_CLIENT_AUTH": "ssl.clientAuth",
    "ZOO_TLS_QUORUM_CLIENT_AUTH": "ssl.quorum.clientAuth",
    "ZOOKEEPER_SSL_OCPS": "ssl.ocsp",
    "ZOOKEEPER_SSL_QUORUM_OCPS": "ssl.quorum.ocsp",
}
"""Maps a container image's environment variable to the zoo.cfg key that receives the variable's value."""
_SWITCHES: Final = {
    # With this variable, the image gives the root znode an ACL that admits only the SASL users.
    "ZOO_ENABLE_AUTH": (True, _SASL_REQUIRED, "true"),
    "ALLOW_ANONYMOUS_LOGIN": (False, _SASL_REQUIRED, "true"),
    "ALLOW_EMPTY_PASSWORD": (False, _SASL_REQUIRED, "true"),
    "ZOO_ENABLE_QUORUM_AUTH": (True, "quorum.auth.enableSasl", "true"),
    "ZOO_TLS_CLIENT_ENABLE": (True, "secureClientPort", "3181"),
    "ZOO_TLS_QUORUM_ENABLE": (True, "sslQuorum", "true"),
    "ZOO_ENABLE_ADMIN_SERVER": (False, "admin.enableServer", "false"),
}
"""The boolean environment variables of Bitnami's ZooKeeper image that can restrict access.

Each maps to (variable's value, zoo.cfg key, key's value). For example, (False, "admin.enableServer", "false") means
that setting the variable to false is equivalent to the zoo.cfg line admin.enableServer=false.
"""
_KEY_PREFIXES: Final = ("ZOOKEEPER_", "ZOO_CFG_")
"""The prefixes of the environment variables that set any zoo.cfg key in Confluent's and Bitnami's images.

The rest of the variable's name is the key.
"""
_QUORUM_KEYS: Final = "clientAuth crl ocsp enabledProtocols protocol ciphersuites context.supplier.class"
_BY_FOLDED: Final = {
    fold(name): name
    for name in (
        *(key.name for key in KEYS),
        *(f"ssl.quorum.{name}" for name in (*_QUORUM_KEYS.split(), "hostnameVerification")),
    )
}
_FILE_SUFFIX: Final = "_FILE"


@dataclass(frozen=True, slots=True)
class AskedRestriction:
    """A container image's environment variable that restricts access, with the equivalent zoo.cfg key and value."""

    variable: str
    key: str
    value: str = field(repr=False)


def asked_restrictions(environment: Mapping[str, str]) -> list[AskedRestriction]:
    """Returns the access restrictions that the environment variables of ZooKeeper container images request.

    A variable that ends in `_FILE` gives the path of a file with the value. Raises OSError if that file is unreadable.
    """
    asked = [one for variable in sorted(environment) for one in _lines(variable, environment[variable].strip())]
    return [one for one in asked if (key := find_key(one.key)) is not None and key.restricts]


def _lines(variable: str, value: str) -> Iterator[AskedRestriction]:
    name = variable.removesuffix(_FILE_SUFFIX)
    # Kubernetes sets ZOOKEEPER_SECURE_CLIENT_PORT=tcp://... for a Service of that name.
    if not value or value.startswith("tcp://"):
        return
    if name != variable and (name in _VALUES or name in _SWITCHES):
        value = read_text(value).strip()
    if name in _VALUES:
        yield AskedRestriction(variable, _VALUES[name], value)
    elif name in _SWITCHES:
        position, key, setting = _SWITCHES[name]
        if (value.strip("'\"").lower() in ("1", "yes", "true")) == position:
            yield AskedRestriction(variable, key, setting)
    elif variable == "ZOO_CFG_EXTRA":
        for line in value.split():
            key, _, setting = line.partition("=")
            yield AskedRestriction(variable, key.removeprefix(PREFIX), setting)
    elif variable.startswith(_KEY_PREFIXES):
        folded = fold(variable.removeprefix("ZOOKEEPER_").removeprefix("ZOO_CFG_")).removeprefix("zookeeper")
        if folded.startswith("authprovider"):
            yield AskedRestriction(variable, f"authProvider.{folded.removeprefix('authprovider') or 1}", value)
        elif folded in _BY_FOLDED:
            yield AskedRestriction(variable, _BY_FOLDED[folded], value)
