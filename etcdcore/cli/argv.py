"""Accepts a subcommand's flags before the subcommand's name, as cobra (etcd's command line library) does.

`gateway --endpoints=a:1 start` means `gateway start --endpoints=a:1`. Source: cobra command.go, stripFlags.
"""

from typing import Final

import click

_HELP: Final = ("-h", "--help")


class SubcommandFirstGroup(click.Group):
    """A click group that accepts flags before the subcommand's name."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        return super().parse_args(ctx, subcommand_first(args))


def subcommand_first(arguments: list[str]) -> list[str]:
    """Moves the first argument that is neither a flag nor a flag's value to the front, if there is one."""
    index = 0
    while index < len(arguments):
        argument = arguments[index]
        if argument in _HELP or argument == "--":
            return arguments
        if not argument.startswith("-") or argument == "-":
            return [argument, *arguments[:index], *arguments[index + 1 :]]
        # A flag's type is unknown until the subcommand is found, so assume that a flag without `=` takes a value.
        index += 1 if "=" in argument else 2
    return arguments
