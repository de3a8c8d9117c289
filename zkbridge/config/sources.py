"""Looks up the value of each setting in order of precedence.

The order is: the flag or its environment variable, then the zoo.cfg, then JVM flags, then the default.
"""

import re
from collections.abc import Mapping
from typing import Any, Final, TypeVar

from zkbridge.config.table.flags import FLAG_BY_ZOO_KEY, flag_of
from zkbridge.config.table.setting import Choice, Number, Setting, Switch, settings_of_fields
from zkbridge.config.zoo_cfg import HAS_NO_EFFECT, Entry, ZooCfg, read_boolean, read_number

__all__ = ["ConfigError", "Sources", "comma_list"]

_Value = TypeVar("_Value")


class ConfigError(Exception):
    """The configuration is invalid. The message has one line for each problem, with its remedy."""


class Sources:
    """Looks up settings in the flags and the zoo.cfg, and collects all problems in `errors` and `warnings`.

    A malformed zoo.cfg value counts as absent, because the zoo.cfg parser has already reported it.
    """

    def __init__(self, flags: Mapping[str, str | None], zoo_cfg: ZooCfg | None, path: str) -> None:
        self._flags: Final = flags
        self._winners: Final[Mapping[str, Entry]] = {} if zoo_cfg is None else zoo_cfg.winners
        self.key_values: Final[Mapping[str, str]] = {} if zoo_cfg is None else zoo_cfg.settings
        """The unparsed value of each key that the zoo.cfg or a JVM flag sets."""
        self.has_file: Final = zoo_cfg is not None and zoo_cfg.shown_text is not None
        self.path: Final = path
        self.errors: Final[list[str]] = [f"{path}: {refusal}" for refusal in (zoo_cfg.refusals if zoo_cfg else ())]
        self.warnings: Final[list[str]] = [f"{path}: {warning}" for warning in (zoo_cfg.warnings if zoo_cfg else ())]

    def field_values(self, cls: type) -> dict[str, Any]:
        """Returns {field name: configured value} for the fields of the dataclass `cls` that use `from_setting`."""
        return {name: self._read(setting) for name, setting in settings_of_fields(cls).items()}

    def flag(self, setting: Setting[Any]) -> str | None:
        """Returns the unparsed value of the setting's flag or environment variable, or None if neither is set."""
        text = self._flags.get(setting.flag_key)
        return None if text is None else text.strip()

    def has_flag_for(self, zoo_key: str) -> bool:
        """Returns True if a flag or environment variable is set that overrides the zoo.cfg key."""
        flag = FLAG_BY_ZOO_KEY.get(zoo_key)
        return flag is not None and self._flags.get(flag.key) is not None

    def given(self, setting: Setting[Any]) -> str | None:
        """Returns the setting's unparsed value from any source, or None if the default applies."""
        text = self.flag(setting)
        return self.key_values.get(setting.key) if text is None else text

    def text(self, setting: Setting[str]) -> str:
        """Returns the setting's value without validating it."""
        text = self.given(setting)
        return self._default(setting) if text is None else text

    def host(self, setting: Setting[str]) -> str:
        """Returns the value of a listen-address setting, or "" if the setting is absent.

        As in Java, a setting that is present but empty means 127.0.0.1.
        """
        text = self.given(setting)
        return "" if text is None else text or "127.0.0.1"

    def number(self, setting: Number) -> int:
        """Returns an integer setting's value. A value out of bounds adds an error and yields the default."""
        text = self.given(setting)
        if text is None:
            return self._default(setting)
        entry = None
        if self.flag(setting) is not None:
            is_number = re.fullmatch(r"-?(\d+|0[xX][0-9a-fA-F]+)", text) is not None
            number = int(text, 16 if "x" in text.lower() else 10) if is_number else setting.least - 1
        elif (parsed := read_number(setting.kind, text)) is not None:
            number = max(parsed, setting.least) if setting.is_clamped else parsed
            entry = self._winners.get(setting.key)
        else:
            return self._default(setting)
        if setting.least <= number <= setting.most:
            return number
        fault = f"{self._origin(setting)}: {text!r}, expected a whole number from {setting.least} to {setting.most}"
        # A bad JVM flag prevents startup only if it restricts access.
        if entry is not None and entry.origin and not setting.restricts:
            self.warnings.append(f"{fault}; the flag {HAS_NO_EFFECT}")
            return self._default(setting)
        self.errors.append(fault)
        return setting.default

    def boolean(self, setting: Switch) -> bool:
        text = self.flag(setting)
        if text is not None:
            if text.lower() not in ("true", "yes", "false", "no"):
                self.errors.append(f"{self._origin(setting)}: {text!r}, expected true or false")
            return text.lower() in ("true", "yes")
        text = self.given(setting)
        parsed = None if text is None else read_boolean(setting.kind, text)
        return self._default(setting) if parsed is None else parsed

    def choice(self, setting: Choice) -> str:
        """Returns the item of `setting.choices` that equals the configured value, ignoring case.

        If no item matches, adds an error and returns the default.
        """
        text = self.given(setting)
        if text is None:
            return self._default(setting)
        for choice in setting.choices:
            if text.lower() == choice.lower():
                return choice
        self.errors.append(f"{self._origin(setting)}: {text!r}, expected one of {', '.join(setting.choices)}")
        return setting.default

    def _read(self, setting: Setting[Any]) -> object:
        if isinstance(setting, Number):
            return self.number(setting)
        if isinstance(setting, Switch):
            return self.boolean(setting)
        return self.choice(setting) if isinstance(setting, Choice) else self.text(setting)

    def _default(self, setting: Setting[_Value]) -> _Value:
        return setting.file_default if self.has_file and setting.file_default is not None else setting.default

    def _origin(self, setting: Setting[Any]) -> str:
        """Returns the name of the flag or zoo.cfg key that supplied the setting's value, for an error message."""
        if self.flag(setting) is None:
            return f"{self.path}: {setting.key}"
        return f"--{setting.flag_name} (or {flag_of(setting).variable})"


def comma_list(text: str) -> tuple[str, ...]:
    """Splits a comma-separated list, and drops surrounding whitespace and empty items."""
    return tuple(item.strip() for item in text.split(",") if item.strip())
