"""Parses the command line and the `ETCD_*` environment variables as Go's flag package and etcd do."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from etcdcore.config.errors import ConfigError
from etcdcore.config.flags.settings import is_switch, parse_flag
from etcdcore.config.flags.table import FLAGS, MASKER, Flag
from etcdcore.config.flags.values import SWITCH, Value
from etcdcore.spelling import closest, did_you_mean

PREFIX: Final = "ETCD_"
CONFIG_FILE: Final = Flag("config-file", "string", "", "A YAML or JSON file; other flags and variables are ignored.")
VERSION: Final = Flag("version", SWITCH, "false", "Print the version.")
_VERSION_VARIABLE: Final = "ETCDVERSION"
COMPLETION_VARIABLE: Final = "_ETCDCORE_COMPLETE"
"""The environment variable with which the shell completion script requests completions from click."""


class UsageError(ConfigError):
    """The command line cannot be parsed. The process exits with status 2."""


@dataclass(frozen=True, slots=True)
class CommandLine:
    """A parsed command line. `values` holds only the flags that were given, by name."""

    values: Mapping[str, Value]
    config_file: str
    wants_help: bool
    wants_version: bool


def parse_command_line(arguments: Sequence[str]) -> CommandLine:
    """Parses `-name value`, `--name=value` and bare boolean flags.

    Raises UsageError for a bad flag, and ConfigError for a positional argument.
    """
    values: dict[str, Value] = {}
    rest = list(arguments)
    while rest:
        word = rest.pop(0)
        if word == "--":
            break
        if len(word) < 2 or word[0] != "-":
            rest.insert(0, word)
            break
        name, equals, text = word[2 if word.startswith("--") else 1 :].partition("=")
        if not name or name[0] in "-=":
            raise UsageError(f"bad flag syntax: {word}")
        if name in ("h", "help"):
            return CommandLine(values, "", True, False)
        flag = CONFIG_FILE if name == "config-file" else VERSION if name == "version" else FLAGS.get(name)
        if flag is None:
            hint = did_you_mean(closest(name, (*FLAGS, CONFIG_FILE.name, VERSION.name)), "--")
            raise UsageError(f"flag provided but not defined: -{MASKER.name(name)}{hint}")
        if not equals:
            if is_switch(flag):
                text = "true"
            elif rest:
                text = rest.pop(0)
            else:
                raise UsageError(f"flag needs an argument: -{name}")
        try:
            values[name] = parse_flag(flag, text, f"flag -{name}")
        except ConfigError as error:
            raise UsageError(str(error)) from error
    if rest:
        raise ConfigError(f"{rest[0]!r} is not a valid flag; see --help")
    wants_version = bool(values.pop("version", False))
    return CommandLine(values, str(values.pop("config-file", "")), False, wants_version)


def merge_environment(line: CommandLine, environment: Mapping[str, str], notes: list[str]) -> dict[str, Value]:
    """Merges the values of the flags and of the `ETCD_*` environment variables, and appends warnings to `notes`.

    Raises ConfigError if a flag and its variable are both set.
    """
    values = dict(line.values)
    by_variable = {flag.variable: flag for flag in FLAGS.values()}
    for variable, text in environment.items():
        if not variable.startswith(PREFIX):
            continue
        flag = by_variable.get(variable)
        name = variable.removeprefix(PREFIX)
        if variable == _VERSION_VARIABLE:
            notes.append(f"{variable}={text} is ignored: --version is read from the command line only")
        elif flag is None:
            if variable != CONFIG_FILE.variable:
                hint = did_you_mean(closest(name, (known.removeprefix(PREFIX) for known in by_variable)), PREFIX)
                notes.append(f"unrecognized environment variable {variable}={MASKER.value(name, text)}{hint}")
        elif flag.name in line.values:
            raise ConfigError(
                f"conflicting environment variable {variable}: --{flag.name} is given too; remove one of the two"
            )
        elif text:
            values[flag.name] = parse_flag(flag, text, variable)
            notes.append(f"using environment variable {variable}={MASKER.value(name, text)}")
    return values


def config_file_of(line: CommandLine, environment: Mapping[str, str]) -> str:
    """Returns the path of the configuration file, or an empty string if no flag or environment variable gives one."""
    return line.config_file or environment.get(CONFIG_FILE.variable, "")
