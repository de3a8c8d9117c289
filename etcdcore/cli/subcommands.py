"""The click group of `etcdcore`'s subcommands, and shell completion.

The subcommand `serve` is listed only for help and completion. Its flags are parsed by `config.flags`, not by click.
"""

from typing import Final

import click
from click.shell_completion import CompletionItem, get_completion_class

from etcdcore.cli.proxy import gateway, grpc_proxy
from etcdcore.cli.snapshot import snapshot
from etcdcore.command_group import CommandGroup
from etcdcore.config.flags.command_line import COMPLETION_VARIABLE
from etcdcore.config.flags.table import FLAGS, MASKER
from etcdcore.masking import Masker

SHELLS: Final = ("bash", "zsh", "fish")


def _flags(start: str) -> list[CompletionItem]:
    """Returns completions for the etcd flags that begin with `start`."""
    if not start.startswith("-"):
        return []
    return [
        CompletionItem(f"--{flag.name}", help=flag.meaning)
        for flag in FLAGS.values()
        if f"--{flag.name}".startswith(start) and not flag.renamed
    ]


class _Commands(CommandGroup):
    def masker(self) -> Masker:
        return MASKER

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        return super().shell_complete(ctx, incomplete) + _flags(incomplete)


class _Serve(click.Command):
    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        return _flags(incomplete)


@click.group(cls=_Commands, context_settings={"help_option_names": ["-h", "--help"]})
def commands() -> None:
    """The subcommands of etcdcore."""


@commands.command("completion")
@click.argument("shell", type=click.Choice(SHELLS))
def completion(shell: str) -> None:
    """Print a shell completion script: source <(etcdcore completion bash)."""
    found = get_completion_class(shell)
    assert found is not None, "click supports these shells"
    click.echo(found(commands, {}, "etcdcore", COMPLETION_VARIABLE).source())


commands.add_command(_Serve("serve", help="Start an etcd server; the flags are etcd's (serve --help lists them)."))
commands.add_command(gateway)
commands.add_command(grpc_proxy)
commands.add_command(snapshot)
