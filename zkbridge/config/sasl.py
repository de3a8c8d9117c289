"""Reads the SASL settings for clients, including the path of the JAAS file. `sasl_users` reads that file.

Source: ZooKeeper ServerCnxnFactory.configureSaslLogin, ZooKeeperServer.processSasl, SASLAuthenticationProvider.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from zkbridge.config.sources import Sources
from zkbridge.config.table import settings
from zkbridge.config.table.setting import from_setting

__all__ = ["SaslSettings", "jaas_path", "sasl_settings", "unused_sasl_keys_note"]

_SASL_PREFIXES: Final = ("sasl.serverconfig", "SASLAuthenticationProvider.", "superUser", "letAny", "allowSasl")


@dataclass(frozen=True, slots=True)
class SaslSettings:
    """The JAAS file that lists the SASL users, and the treatment of clients that fail to authenticate."""

    jaas_path: str
    section: str = settings.JAAS_SECTION.default
    super_password: str = from_setting(settings.SASL_SUPER_PASSWORD)
    keeps_refused: bool = from_setting(settings.ALLOW_SASL_FAILED_CLIENTS)
    """If true, a client stays connected after failing to authenticate, unless SASL is enforced."""


def jaas_path(text: str) -> str:
    """Returns the path of a JAAS file without a leading `=` or `file:`, both of which Java allows."""
    return text.removeprefix("=").removeprefix("file:")


def sasl_settings(sources: Sources) -> SaslSettings | None:
    """Returns the SASL settings, or None if no JAAS file is configured."""
    path = jaas_path(sources.text(settings.JAAS_CONFIG))
    if not path:
        return None
    section = sources.text(settings.JAAS_SECTION) or settings.JAAS_SECTION.default
    return SaslSettings(path, section, **sources.field_values(SaslSettings))


def unused_sasl_keys_note(keys: Iterable[str]) -> str:
    """Returns a log message saying that the SASL keys among `keys` have no effect, because there is no JAAS file.

    Returns "" if there are no such keys.
    """
    found = [key for key in keys if key.startswith(_SASL_PREFIXES)]
    reason = f"SASL is disabled, because {settings.JAAS_CONFIG.key} is not set"
    return f"{', '.join(found)}: no effect here: {reason}" if found else ""
