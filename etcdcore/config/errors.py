"""The error for invalid settings."""


class ConfigError(ValueError):
    """An invalid setting. The message names the setting, the expected value and the given one."""
