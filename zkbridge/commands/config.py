"""`zkbridge config check FILE`: reports the effect of each line of a zoo.cfg without starting a server."""

import os
import sys
from collections.abc import Mapping
from typing import Final

import click

from etcdcore.command_group import CommandGroup
from etcdcore.masking import Masker
from zkbridge import cli
from zkbridge.commands.serve import flags_of, option_of, refusal_of_certificates, refusal_of_data, refusal_of_users
from zkbridge.config.check import check_config
from zkbridge.config.load import ConfigError
from zkbridge.config.table.flags import FLAG_BY_ZOO_KEY, FLAG_MASKER, FLAGS

_CHECK_HELP: Final = """Report whether each line of a zoo.cfg works, has no effect or is refused.

Accepts the flags and variables of `zkbridge serve`, which override the file. Also lists the settings in JVM flags and
their origins. To find those, it runs java.env and zookeeper-env.sh from the file's directory with bash, as a server
does. Exits with status 0 if a server would start, and 1 otherwise. It does not start a server.
"""


def _check(file: str, **values: str | bool | None) -> None:
    try:
        report = check_config(file, flags_of(values), os.environ)
    except ConfigError as error:
        raise click.ClickException(str(error)) from error
    config = report.config
    refusal = ""
    if config is not None:
        refusal = refusal_of_certificates(config) or refusal_of_users(config) or refusal_of_data(config.data_dir)
    click.echo(report.text(refusal))
    sys.exit(0 if config is not None and not refusal else 1)


class _Config(CommandGroup):
    def meant_command(self, ctx: click.Context, word: str) -> str | None:
        return f"check {word}" if cli.is_config_file(word) else super().meant_command(ctx, word)

    def masker(self) -> Masker:
        return FLAG_MASKER

    def flag_aliases(self) -> Mapping[str, str]:
        return {key: f"--{flag.name}" for key, flag in FLAG_BY_ZOO_KEY.items()}


COMMAND: Final = _Config("config", help=cli.SUBCOMMANDS["config"][1])
COMMAND.add_command(
    click.Command(
        "check",
        callback=_check,
        params=[
            click.Argument(["file"], type=click.Path(), metavar="FILE"),
            *(option_of(flag) for flag in FLAGS if flag.name != "config"),
        ],
        help=_CHECK_HELP,
        short_help=cli.SUBCOMMANDS["config"][1],
    )
)
