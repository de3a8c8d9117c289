"""The `zkbridge` command. It imports a subcommand from `zkbridge.commands` only when that subcommand runs."""

import os
import sys
from collections.abc import Mapping
from importlib import import_module
from typing import Final

import click

import zkbridge
from etcdcore.command_group import CommandGroup
from etcdcore.masking import Masker
from etcdcore.spelling import closest

COMPLETION_VARIABLE: Final = "_ZKBRIDGE_COMPLETE"
"""The environment variable that a shell's completion script sets to request completions from click."""
SUBCOMMANDS: Final = {
    "serve": ("zkbridge.commands.serve", "Start a server and serve until SIGTERM or SIGINT."),
    "config": ("zkbridge.commands.config", "Report the effect of each line of a zoo.cfg."),
    "etcd-setup": ("zkbridge.commands.etcd_setup", "Create a user for zkbridge in an etcd cluster."),
    "copy": ("zkbridge.commands.copy", "Copy a tree between a data directory and an etcd cluster."),
    "completion": ("zkbridge.commands.completion", "Print a shell completion script."),
}
"""Maps each subcommand's name to (the module that defines the click command as `COMMAND`, its line in `--help`)."""
_COMMAND_ALIASES: Final = {
    "start": "serve",
    "start-foreground": "serve",
    "run": "serve",
    "check": "config check",
    "help": "--help",
    "version": "--version",
}
_FLAG_ALIASES: Final = {"port": "--client-addr", "config-file": "--config", "endpoints": "--etcd-endpoints"}
_EXAMPLES: Final = """Examples:

  zkbridge serve
    Serves on 127.0.0.1:2181 and logs its data directory.

  zkbridge serve --data-dir /var/lib/zkbridge --client-addr 0.0.0.0:2181
    Also accepts clients from other machines.

  source <(zkbridge completion bash)
    Enables tab completion in this shell. zsh and fish are also supported.
"""


def is_config_file(word: str) -> bool:
    """Returns True if an unexpected command-line argument is probably the path of a zoo.cfg."""
    return word.endswith((".cfg", ".properties", ".conf")) or os.path.isfile(word)


class _Subcommands(CommandGroup):
    """A click group that lists its subcommands in `--help` without importing them."""

    def masker(self) -> Masker:
        from zkbridge.config.table.flags import FLAG_MASKER

        return FLAG_MASKER

    def flag_aliases(self) -> Mapping[str, str]:
        from zkbridge.config.table.flags import FLAG_BY_ZOO_KEY

        return {**_FLAG_ALIASES, **{key: f"--{flag.name}" for key, flag in FLAG_BY_ZOO_KEY.items()}}

    def meant_command(self, ctx: click.Context, word: str) -> str | None:
        return f"serve --config {word}" if is_config_file(word) else closest(word, SUBCOMMANDS, _COMMAND_ALIASES)

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(SUBCOMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name not in SUBCOMMANDS:
            return None
        command = import_module(SUBCOMMANDS[cmd_name][0]).COMMAND
        assert isinstance(command, click.Command), f"{SUBCOMMANDS[cmd_name][0]}.COMMAND"
        return command

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Commands"):
            formatter.write_dl([(name, what) for name, (_, what) in SUBCOMMANDS.items()])

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        formatter.write("\n" + _EXAMPLES)


def _print_version(ctx: click.Context, _parameter: click.Parameter, is_wanted: bool) -> None:
    if not is_wanted or ctx.resilient_parsing:
        return
    from zkbridge.build import build_name

    click.echo(f"zkbridge, version {zkbridge.__version__} ({build_name()} build)")
    ctx.exit()


@click.group(cls=_Subcommands, context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--version",
    is_flag=True,
    expose_value=False,
    is_eager=True,
    callback=_print_version,
    help="Show the version and the build.",
)
def main() -> None:
    """A ZooKeeper ensemble whose state is an etcd keyspace."""
    if sys.flags.optimize:
        raise click.ClickException(
            "Python runs with -O (or PYTHONOPTIMIZE), which disables assertions that protect the data; run it without"
        )
