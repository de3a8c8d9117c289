"""The `etcdcore` command. Without a subcommand it replaces `etcd`, with the same flags, environment and exit codes.

Modules are imported on demand, so `--version` and `--help` do not load the server.
"""

import os
import sys
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Final

from etcdcore import __version__
from etcdcore.config.errors import ConfigError
from etcdcore.config.flags.command_line import (
    COMPLETION_VARIABLE,
    CommandLine,
    UsageError,
    config_file_of,
    merge_environment,
    parse_command_line,
)
from etcdcore.config.flags.table import MASKER
from etcdcore.config.settings import ETCD_VERSION

if TYPE_CHECKING:
    from etcdcore.config.flags.settings import Settings

EXIT_FAILED: Final = 1
EXIT_USAGE: Final = 2


def main() -> None:
    """Runs a subcommand, or a server if the arguments are etcd's flags."""
    if sys.flags.optimize:
        print(
            "Python runs with -O (or PYTHONOPTIMIZE), which disables the assertions that protect the data; remove it",
            file=sys.stderr,
        )
        sys.exit(EXIT_FAILED)
    arguments = sys.argv[1:]
    if COMPLETION_VARIABLE not in os.environ:
        if not arguments or arguments[0].startswith("-"):
            sys.exit(serve(arguments))
        if arguments[0] == "serve":
            sys.exit(serve(arguments[1:]))
    from etcdcore.cli.subcommands import commands

    commands(prog_name="etcdcore", complete_var=COMPLETION_VARIABLE)


def serve(arguments: Sequence[str]) -> int:
    """Runs a server and returns the exit status.

    If a signal stopped the server, the process kills itself with that signal after the shutdown, as etcd does.
    """
    try:
        line = parse_command_line(arguments)
        if line.wants_help:
            from etcdcore.config.flags.usage import usage

            print(usage())
            return 0
        if line.wants_version:
            print(version_text())
            return 0
        settings = load_settings(line, os.environ)
        from etcdcore.logs.setup import set_up_logs

        set_up_logs(settings.config)
    except UsageError as error:
        print(f"{MASKER.message(str(error), arguments)}\nSee --help for all flags.", file=sys.stderr)
        return EXIT_USAGE
    except ConfigError as error:
        print(MASKER.message(str(error), arguments), file=sys.stderr)
        return EXIT_FAILED
    from etcdcore.cli.process import run

    return run(settings)


def load_settings(line: CommandLine, environment: Mapping[str, str]) -> "Settings":
    """Loads the settings from the configuration file if one is given, otherwise from the flags and the environment.

    Raises ConfigError.
    """
    from etcdcore.config.flags.settings import build_settings

    notes: list[str] = []
    path = config_file_of(line, environment)
    if path:
        from pathlib import Path

        from etcdcore.config.flags.config_file import read_config_file

        values = read_config_file(Path(path), notes)
        notes.append(f"all settings come from {path}; other flags and ETCD_* variables are ignored")
        return build_settings(values, notes)
    return build_settings(merge_environment(line, environment, notes), notes)


def version_text() -> str:
    """Returns the output of `--version`."""
    return (
        f"etcd Version: {ETCD_VERSION}\n"
        f"etcdcore Version: {__version__}\n"
        f"Build: {'compiled' if is_compiled() else 'plain Python'}\n"
        f"Python Version: {sys.version}"
    )


def is_compiled() -> bool:
    """Returns True if the installed package was compiled with mypyc. The check imports no compiled module."""
    from importlib.util import find_spec

    spec = find_spec("etcdcore.mvcc.store")
    return spec is not None and spec.origin is not None and not spec.origin.endswith(".py")
