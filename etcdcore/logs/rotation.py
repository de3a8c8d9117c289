"""Rotates a log file by size, as etcd's library (lumberjack) does.

A full file is renamed to `<name>-<time>.<suffix>`, and old backups are deleted by count or age. A line is never split
between two files.
"""

import gzip
import json
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Final, final

from etcdcore.config.errors import ConfigError

_MEGABYTE: Final = 1 << 20
_DAY_S: Final = 86_400
SIZE_DEFAULT_MB: Final = 100


@dataclass(frozen=True, slots=True)
class RotationRules:
    """The settings of `--log-rotation-config-json`.

    `maxsize` is in MiB and `maxage` in days. For `maxage` and `maxbackups`, 0 means no limit.
    """

    maxsize: int = SIZE_DEFAULT_MB
    maxage: int = 0
    maxbackups: int = 0
    localtime: bool = False
    compress: bool = False


def read_rotation_rules(text: str) -> RotationRules:
    """Parses the value of `--log-rotation-config-json`. Raises ConfigError."""
    if not text:
        return RotationRules()
    try:
        found = json.loads(text)
    except ValueError as error:
        raise ConfigError(f"--log-rotation-config-json is not JSON: {error}") from error
    if not isinstance(found, dict):
        raise ConfigError('--log-rotation-config-json must be an object, as in {"maxsize": 100}')
    known = {"maxsize": int, "maxage": int, "maxbackups": int, "localtime": bool, "compress": bool}
    for key, value in found.items():
        is_valid = isinstance(value, int) and type(value) is known.get(key) and value >= 0
        if not is_valid:
            raise ConfigError(
                f"--log-rotation-config-json: {key} = {value!r}; known are {', '.join(known)}, not negative"
            )
    rules = RotationRules(**found)
    return rules if rules.maxsize else RotationRules(**{**found, "maxsize": SIZE_DEFAULT_MB})


@final
class RotatingFile:
    """A log file that is rotated when it reaches its size limit. Opening and writing raise OSError."""

    def __init__(self, path: Path, rules: RotationRules) -> None:
        self._path: Final = path
        self._rules: Final = rules
        self._file = open(path, "a", encoding="utf-8", buffering=1)  # noqa: SIM115  # It stays open.
        self._size = path.stat().st_size

    def write(self, text: str) -> int:
        """Appends whole lines, and rotates the file first if they would exceed the size limit."""
        size = len(text.encode())
        if self._size and self._size + size > self._rules.maxsize * _MEGABYTE:
            self._rotate()
        self._size += size
        return self._file.write(text)

    def flush(self) -> None:
        self._file.flush()

    def close(self) -> None:
        self._file.close()

    def _rotate(self) -> None:
        now_s = time.time()
        shown = time.localtime(now_s) if self._rules.localtime else time.gmtime(now_s)
        stamp = time.strftime("%Y-%m-%dT%H-%M-%S", shown) + f".{int(now_s * 1000) % 1000:03d}"
        backup = self._path.with_name(f"{self._path.stem}-{stamp}{self._path.suffix}")
        if self._path.exists():  # It is missing if the last rotation could not create the new file.
            self._path.rename(backup)
        fresh = open(self._path, "a", encoding="utf-8", buffering=1)  # noqa: SIM115  # It stays open.
        self._file.close()
        self._file = fresh
        self._size = 0
        if self._rules.compress:
            with backup.open("rb") as source, gzip.open(f"{backup}.gz", "wb") as target:
                while piece := source.read(_MEGABYTE):
                    target.write(piece)
            backup.unlink()
        self._drop_old(now_s)

    def _drop_old(self, now_s: float) -> None:
        rules = self._rules
        pattern = f"{self._path.stem}-????-??-??T??-??-??.???{self._path.suffix}"
        backups = sorted([*self._path.parent.glob(pattern), *self._path.parent.glob(pattern + ".gz")], reverse=True)
        for number, path in enumerate(backups):
            is_old = rules.maxage > 0 and now_s - path.stat().st_mtime > rules.maxage * _DAY_S
            if is_old or (rules.maxbackups > 0 and number >= rules.maxbackups):
                path.unlink()
