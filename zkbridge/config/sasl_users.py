"""Reads the SASL users from the configured JAAS file."""

from typing import Final

from etcdcore.text_files import read_text
from zkbridge.config.sasl import SaslSettings
from zkbridge.config.sources import ConfigError
from zkbridge.sasl.jaas import JaasError, users_of

__all__ = ["read_users"]

SUPER: Final = "super"


def read_users(settings: SaslSettings) -> dict[str, str]:
    """Returns the password of each SASL user. Raises a ConfigError that gives the file, the line and how to fix it."""
    path = settings.jaas_path
    try:
        # Java decodes the file as UTF-8 and replaces each invalid byte, also in a password.
        users = users_of(read_text(path, not_utf8="replace"), settings.section)
    except OSError as error:
        raise ConfigError(f"{path}: can't be read ({error.strerror}); give --jaas-config a readable file") from error
    except JaasError as error:
        raise ConfigError(f"{path}: {error}") from error
    if settings.super_password and SUPER in users:
        users[SUPER] = settings.super_password
    return users
