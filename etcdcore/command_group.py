"""The base click group of `zkbridge` and `etcdcore`. Usage errors suggest corrections for typos and mask secrets."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Final

import click

from etcdcore.masking import Masker
from etcdcore.spelling import closest, did_you_mean

_ARGUMENTS: Final = "etcdcore.arguments"
"""The key under which the whole command line is stored in click's `Context.meta`."""


class CommandGroup(click.Group):
    """A click group whose usage errors suggest corrections for typos and mask secrets.

    A subclass defines which flags are secret, and which alternative names users often type for flags and subcommands.
    """

    def masker(self) -> Masker:
        return Masker({})

    def flag_aliases(self) -> Mapping[str, str]:
        """Maps the alternative names that users may type to the real flags. Used only for suggestions."""
        return {}

    def meant_command(self, ctx: click.Context, word: str) -> str | None:
        """Returns the subcommand to suggest for the unknown subcommand `word`, or None."""
        return closest(word, self.list_commands(ctx))

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        ctx.meta.setdefault(_ARGUMENTS, tuple(args))
        with self._reworded_errors(ctx):
            return super().parse_args(ctx, args)

    def invoke(self, ctx: click.Context) -> object:
        with self._reworded_errors(ctx):
            return super().invoke(ctx)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        if not ctx.resilient_parsing and self.get_command(ctx, args[0]) is None:
            ctx.fail(f"No such command {args[0]!r}{did_you_mean(self.meant_command(ctx, args[0]))}")
        return super().resolve_command(ctx, args)

    @contextmanager
    def _reworded_errors(self, ctx: click.Context) -> Iterator[None]:
        arguments: Sequence[str] = ctx.meta[_ARGUMENTS]
        try:
            yield
        except click.NoSuchOption as error:
            where = error.ctx or ctx
            typed = error.option_name
            if not typed.startswith("--"):
                # Click takes `-data-dir` for the short flags -d, -a and so on.
                typed = next((word.partition("=")[0] for word in arguments if word.startswith(typed)), typed)
            text = f"No such option: {self.masker().name(typed)}{did_you_mean(self._meant_flag(where, typed))}"
            raise click.UsageError(self.masker().message(text, arguments), where) from None
        except click.ClickException as error:
            shown = self.masker().message(error.message, arguments)
            if shown == error.message:
                raise
            if isinstance(error, click.UsageError):
                raise click.UsageError(shown, error.ctx) from None
            raise click.ClickException(shown) from None

    def _meant_flag(self, ctx: click.Context, typed: str) -> str | None:
        """Returns the flag to suggest for a mistyped flag, or None.

        If the suggested flag belongs to a subcommand, the result starts with that subcommand's name.
        """
        commands = {"": ctx.command}
        if isinstance(ctx.command, click.Group):
            found = {f"{name} ": ctx.command.get_command(ctx, name) for name in ctx.command.list_commands(ctx)}
            commands |= {prefix: command for prefix, command in found.items() if command is not None}
        for prefix, command in commands.items():
            flags = [name for option in command.get_params(ctx) for name in (*option.opts, *option.secondary_opts)]
            flags = [name for name in flags if name.startswith("--")]
            aliases = {alias: flag for alias, flag in self.flag_aliases().items() if flag in flags}
            if (flag := closest(typed, flags, aliases)) is not None:
                return prefix + flag
        return None
