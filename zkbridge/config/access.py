"""Reads the settings that control client access: authentication schemes, super users and four-letter words."""

import re
from typing import Final

from zkbridge.config.sources import Sources
from zkbridge.config.table import settings
from zkbridge.config.table.unused_keys import ENSEMBLE_PROVIDER
from zkbridge.protocol.connection import FOUR_LETTER_WORDS

ALL_WORDS: Final = frozenset(word.decode() for word in FOUR_LETTER_WORDS)


def sasl_super_users(sources: Sources) -> frozenset[str]:
    """Returns the SASL user names in the keys `superUser` and `superUser.N`.

    Source: ZooKeeper ZooKeeperServer.isSaslSuperUser.
    """
    prefix = settings.SASL_SUPER_USER.key
    return frozenset(user for key, user in sources.key_values.items() if user and key.partition(".")[0] == prefix)


def check_super_digest(sources: Sources) -> None:
    """Adds an error to `sources` if the superDigest setting is malformed.

    The error does not quote the digest, because a reader could use the digest to guess the password.
    """
    digest = sources.text(settings.SUPER_DIGEST)
    if digest and not re.fullmatch(r"[^:]+:[A-Za-z0-9+/]+=*", digest):
        sources.errors.append("--super-digest (superDigest): expected USER:BASE64, the encoded hash of user:password")


def available_schemes(has_digest: bool, has_x509: bool, has_sasl: bool) -> frozenset[str]:
    """Returns the names of the enabled authentication schemes. The scheme `ip` is always enabled."""
    schemes = (("ip", True), ("digest", has_digest), ("x509", has_x509), ("sasl", has_sasl))
    return frozenset(scheme for scheme, is_enabled in schemes if is_enabled)


def enforced_schemes(sources: Sources, has_x509: bool, has_sasl: bool) -> frozenset[str]:
    """Returns the required authentication schemes. A client must use one of them, unless the set is empty.

    Adds an error to `sources` if a required scheme is not enabled. Source: ZooKeeper AuthenticationHelper.
    """
    if sources.boolean(settings.REQUIRE_SASL):
        if not sources.text(settings.JAAS_CONFIG):
            sources.errors.append(
                f"{sources.path}: sessionRequireClientSASLAuth: needs a list of SASL users; give --jaas-config FILE"
            )
        return frozenset({"sasl"})
    if not sources.boolean(settings.ENFORCE_AUTH):
        return frozenset()
    known = available_schemes(sources.boolean(settings.DIGEST_ENABLED), has_x509, has_sasl)
    schemes = frozenset(scheme.strip() for scheme in sources.text(settings.ENFORCE_AUTH_SCHEMES).split(","))
    for scheme in sorted(schemes - known):
        sources.errors.append(
            f"{sources.path}: enforce.auth.schemes: {scheme!r} is not an enabled scheme; "
            f"use {' or '.join(sorted(known))}"
        )
    return schemes


def ensemble_names(sources: Sources) -> frozenset[str] | None:
    """Returns the names in ensembleAuthName, or None if no authProvider line enables the scheme `ensemble`."""
    if ENSEMBLE_PROVIDER not in sources.key_values.values():
        return None
    text = sources.text(settings.ENSEMBLE_AUTH_NAME)
    return frozenset(name.strip() for name in text.split(",")) if text else frozenset()


def allowed_words(sources: Sources) -> frozenset[str]:
    """Returns the four-letter words that the server answers. Unknown words in `4lw.commands.whitelist` are ignored.

    `srvr` is always allowed, because zkServer.sh and health checks use it.
    Source: ZooKeeper FourLetterCommands.isEnabled.
    """
    words = {word.strip() for word in sources.text(settings.FOUR_LETTER_WORDS).split(",")}
    if sources.boolean(settings.READ_ONLY_MODE):
        words.add("isro")
    return ALL_WORDS if "*" in words else ALL_WORDS & (words | {"srvr"})
