"""Where a setting may come from: a flag or its variable, then the zoo.cfg and JVM flags, then the default."""

import re
from collections.abc import Mapping
from typing import Final

from zkbridge.config.table.flags import FLAG_BY_KEY
from zkbridge.config.table.zoo_keys import Kind, find_key
from zkbridge.config.zoo_cfg import HAS_NO_EFFECT, INT32_MAX, Entry, ZooCfg, read_boolean, read_number

__all__ = ["INT32_MAX", "ConfigError", "Sources"]


class ConfigError(Exception):
    """What is wrong with the configuration: one line for each cause, with its cure."""


class Sources:
    """Collects `errors` and `warnings` instead of stopping at the first. An unreadable value of the file was reported
    when the file was read, and counts as absent here."""

    def __init__(self, flags: Mapping[str, str | None], zoo_cfg: ZooCfg | None, path: str) -> None:
        self._flags: Final = flags
        self._settings: Final[Mapping[str, str]] = {} if zoo_cfg is None else zoo_cfg.settings
        self._winners: Final[Mapping[str, Entry]] = {} if zoo_cfg is None else zoo_cfg.winners
        self.has_file: Final = zoo_cfg is not None and zoo_cfg.shown_text is not None
        self.path: Final = path
        self.errors: Final[list[str]] = [f"{path}: {refusal}" for refusal in (zoo_cfg.refusals if zoo_cfg else ())]
        self.warnings: Final[list[str]] = [f"{path}: {warning}" for warning in (zoo_cfg.warnings if zoo_cfg else ())]

    def flag(self, flag_key: str | None) -> tuple[str, str] | None:
        """(text, where it stands) of a flag or its variable."""
        text = None if flag_key is None else self._flags.get(flag_key)
        if flag_key is None or text is None:
            return None
        flag = FLAG_BY_KEY[flag_key]
        return text.strip(), f"--{flag.name} (or {flag.variable})"

    def text(self, flag_key: str | None, zoo_key: str | None, default: str, file_default: str | None = None) -> str:
        found = self.flag(flag_key)
        if found is not None:
            return found[0]
        if zoo_key is not None and zoo_key in self._settings:
            return self._settings[zoo_key]
        return file_default if self.has_file and file_default is not None else default

    def host(self, zoo_key: str) -> str:
        """A key's address to listen on; empty without the key. Java resolves an empty name to the loopback address."""
        return (self._settings[zoo_key] or "127.0.0.1") if zoo_key in self._settings else ""

    def number(
        self,
        flag_key: str | None,
        zoo_key: str | None,
        default: int,
        file_default: int | None = None,
        *,
        least: int = 0,
        most: int = INT32_MAX,
        is_raised: bool = False,
    ) -> int:
        """`is_raised`: what is below `least` in a file counts as `least`, since ZooKeeper takes it. A flag's number may
        have 0x in front."""
        found = self.flag(flag_key)
        if found is not None:
            text, place = found
            is_number = re.fullmatch(r"-?(\d+|0[xX][0-9a-fA-F]+)", text) is not None
            number = int(text, 16 if "x" in text.lower() else 10) if is_number else least - 1
        else:
            text = self._settings.get(zoo_key or "", "")
            read = None if zoo_key is None else read_number(_kind_of(zoo_key), text)
            if read is None:
                return file_default if self.has_file and file_default is not None else default
            place = f"{self.path}: {zoo_key}"
            number = max(read, least) if is_raised else read
        if not least <= number <= most:
            fault = f"{place}: {text!r}, expected a whole number from {least} to {most}"
            entry = self._winners.get(zoo_key or "") if found is None else None
            if entry is not None and entry.origin and entry.key is not None and not entry.key.restricts:
                self.warnings.append(f"{fault}; the flag {HAS_NO_EFFECT}")
                return file_default if self.has_file and file_default is not None else default
            self.errors.append(fault)
            return default
        return number

    def boolean(self, flag_key: str | None, zoo_key: str | None, default: bool) -> bool:
        found = self.flag(flag_key)
        if found is not None:
            text, place = found
            if text.lower() in ("true", "yes"):
                return True
            if text.lower() not in ("false", "no"):
                self.errors.append(f"{place}: {text!r}, expected true or false")
            return False
        if zoo_key is None or zoo_key not in self._settings:
            return default
        read = read_boolean(_kind_of(zoo_key), self._settings[zoo_key])
        return default if read is None else read

    def choice(self, flag_key: str | None, zoo_key: str | None, default: str, choices: tuple[str, ...]) -> str:
        found = self.flag(flag_key)
        if found is None and zoo_key is not None and zoo_key in self._settings:
            found = self._settings[zoo_key], f"{self.path}: {zoo_key}"
        if found is None:
            return default
        text, place = found
        for choice in choices:
            if text.lower() == choice.lower():
                return choice
        self.errors.append(f"{place}: {text!r}, expected one of {', '.join(choices)}")
        return default


def _kind_of(zoo_key: str) -> Kind:
    key = find_key(zoo_key)
    assert key is not None, zoo_key
    return key.kind
