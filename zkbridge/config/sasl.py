"""SASL for clients: what flags and a zoo.cfg say of it. The users' file is read by `zkbridge.sasl`, not here.

Source: ZooKeeper ServerCnxnFactory.configureSaslLogin, ZooKeeperServer.processSasl, SASLAuthenticationProvider.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from zkbridge.config.sources import Sources
from zkbridge.config.table.flags import JAAS_KEY

__all__ = ["SaslSettings", "jaas_path", "sasl_settings", "unasked_sasl_keys"]

_KEYS_OF_SASL: Final = ("sasl.serverconfig", "SASLAuthenticationProvider.", "superUser", "letAny", "allowSasl")


@dataclass(frozen=True, slots=True)
class SaslSettings:
    """Where the users are, and what becomes of who is none of them."""

    jaas_path: str
    section: str = "Server"
    super_password: str = field(default="", repr=False)
    """That of the user `super`, if the file has one; it wins over the file's."""
    keeps_refused: bool = False
    """Whether a client that fails stays, as nobody, unless SASL is enforced."""


def jaas_path(text: str) -> str:
    """The path in Java's ways to write it: after a second equals sign, which says "no other file", or as a URL."""
    return text.removeprefix("=").removeprefix("file:")


def sasl_settings(sources: Sources) -> SaslSettings | None:
    """None if nobody names a file with users."""
    path = jaas_path(sources.text("jaas_config", JAAS_KEY, ""))
    if not path:
        return None
    return SaslSettings(
        path,
        sources.text(None, "sasl.serverconfig", "") or "Server",
        sources.text(None, "SASLAuthenticationProvider.superPassword", ""),
        sources.boolean(None, "allowSaslFailedClients", False),
    )


def unasked_sasl_keys(keys: Iterable[str]) -> str:
    """What a file says of SASL though nobody names its users, as a line for the log; empty if it says nothing."""
    found = [key for key in keys if key.startswith(_KEYS_OF_SASL)]
    return f"{', '.join(found)}: no effect here: no {JAAS_KEY} names the users of SASL" if found else ""
