"""Reads a ZooKeeper server's configuration files: the zoo.cfg, its dynamic configuration file and `myid`."""

import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import TypeVar

import etcdcore.text_files as text_files
from zkbridge.config.sources import ConfigError
from zkbridge.config.zoo_cfg import ZooCfg, is_about_members, read_zoo_cfg
from zkbridge.protocol.properties import parse_properties

__all__ = ["read_my_id", "read_zoo_cfg_file"]


def read_zoo_cfg_file(path: str) -> ZooCfg:
    """Reads a zoo.cfg and, if it sets dynamicConfigFile, that file too. Raises ConfigError.

    Unlike ZooKeeper, this server never rewrites either file.
    """
    zoo_cfg = _read_file(path, read_zoo_cfg)
    dynamic_path = zoo_cfg.settings.get("dynamicConfigFile", "")
    if not dynamic_path:
        return zoo_cfg
    dynamic = {one.key: one.value.strip() for one in _read_file(dynamic_path, parse_properties)}
    refusals = list(zoo_cfg.refusals)
    for key in zoo_cfg.members:
        if key != "version":
            refusals.append(f"{key}: belongs in {dynamic_path}, which dynamicConfigFile names")
    for key in dynamic:
        if key == "version":
            refusals.append(f"dynamicConfigFile: {dynamic_path} must not set version; the file name's suffix does")
        elif not is_about_members(key):
            refusals.append(f"dynamicConfigFile: {dynamic_path} has {key}, which belongs in {path}")
    ending = dynamic_path.rpartition(".")[2]
    if "." in dynamic_path and re.fullmatch("[0-9a-fA-F]+", ending):
        dynamic["version"] = ending
    return replace(zoo_cfg, members=dynamic, refusals=tuple(refusals))


_Content = TypeVar("_Content")


def _read_file(path: str, read: Callable[[str], _Content]) -> _Content:
    """Parses a file's text with `read`. A file that is not valid UTF-8 is decoded as Latin-1, as in Java."""
    try:
        text = text_files.read_text(path)
    except OSError as error:
        raise ConfigError(f"{path}: can't be read ({error.strerror}); give --config a readable file") from error
    try:
        return read(text)
    except ValueError as error:
        raise ConfigError(f"{path}: {error}") from error


def read_my_id(data_dir: str | None, zoo_cfg: ZooCfg) -> int | None:
    """Returns the server id from the file `myid`, which is searched in `data_dir` and then in the zoo.cfg's dataDir.

    Returns None if neither directory has the file, or if the zoo.cfg has no server.N lines.
    """
    if not zoo_cfg.members:
        return None
    for directory in (data_dir, zoo_cfg.settings.get("dataDir")):
        if directory and (Path(directory).expanduser() / "myid").is_file():
            path = Path(directory).expanduser() / "myid"
            text = _read_file(str(path), lambda content: content.strip().partition("\n")[0].strip())
            if re.fullmatch(r"[+-]?[0-9]{1,64}", text) is None:
                raise ConfigError(f"{path}: {text[:64]!r} is not a number; write the N of this server's server.N line")
            return int(text)
    return None
