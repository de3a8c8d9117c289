"""`zkbridge serve`: loads the configuration and runs a server. Its options derive from `config.table.settings`."""

import os
import re
import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

import click

from etcdcore.spelling import closest, did_you_mean
from zkbridge import __version__, cli
from zkbridge.build import HOW_TO_COMPILE, build_name, is_compiled
from zkbridge.config.load import Config, ConfigError, load_config
from zkbridge.config.quorum import wait_own_addresses
from zkbridge.config.table.flags import FLAG_BY_ZOO_KEY, FLAG_MASKER, FLAGS, Flag
from zkbridge.config.table.settings import SECTIONS

_ZOOKEEPER_DATA: Final = "version-2"
_ZOOKEEPER_EPOCHS: Final = frozenset(("acceptedEpoch", "currentEpoch"))
_STATE_VARIABLE: Final = "XDG_STATE_HOME"
_STATE_DIRECTORY: Final = Path(".local") / "state"
"""The default state directory, relative to the home directory (XDG Base Directory Specification)."""
_NO_HOME_DIRECTORY: Final = "zkbridge-data"
_EXAMPLES: Final = """Examples:

  zkbridge serve
    Serves on 127.0.0.1:2181; the log names the data directory.

  zkbridge serve --data-dir /var/lib/zkbridge --client-addr 0.0.0.0:2181 --etcd-addr 127.0.0.1:2379
    Accepts clients from other machines, and serves the store to etcdctl on this one.

  zkbridge serve --etcd-endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379
    Keeps the tree in an external etcd cluster, which any number of servers can share.

  zkbridge serve --config zoo.cfg
    Reads the configuration file of a ZooKeeper server.
"""


def _meant_flag(word: str) -> str | None:
    """Returns the flag that the user probably meant when typing the unexpected argument `word`, or None."""
    if cli.is_config_file(word):
        return f"--config {word}"
    if os.path.isdir(word):
        return f"--data-dir {word}"
    if re.fullmatch(r"(\S*:)?\d{1,5}", word):
        return f"--client-addr {word if ':' in word else f'127.0.0.1:{word}'}"
    aliases = {key: f"--{flag.name}" for key, flag in FLAG_BY_ZOO_KEY.items()}
    return closest(word.partition("=")[0], (f"--{flag.name}" for flag in FLAGS), aliases)


class _Serve(click.Command):
    allow_extra_args = True

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        shown = dict(zip(args, FLAG_MASKER.arguments(args), strict=True))
        extra = super().parse_args(ctx, args)
        if extra and not ctx.resilient_parsing:
            word = shown[extra[0]]
            ctx.fail(f"Got unexpected extra argument ({word}){did_you_mean(_meant_flag(word))}")
        return extra

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        records = {option.name: option.get_help_record(ctx) for option in self.get_params(ctx)}
        for title, settings in SECTIONS.items():
            rows = [records.pop(setting.flag_key) for setting in settings if setting.flag]
            found = [row for row in rows if row is not None]
            if found:
                with formatter.section(title):
                    formatter.write_dl(found)
        with formatter.section("Other"):
            formatter.write_dl([row for row in records.values() if row is not None])

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        formatter.write("\n" + _EXAMPLES)


def option_of(flag: Flag) -> click.Option:
    """Builds the click option for a flag.

    The option leaves the value unparsed. `zkbridge.config` parses it, so that a flag and a zoo.cfg key get the same
    errors.
    """
    if flag.is_switch:
        return click.Option(
            [f"--{flag.name}/--no-{flag.name}", flag.key],
            default=None,
            help=flag.help,
            envvar=flag.variable,
            show_envvar=True,
        )
    is_path = flag.metavar in ("DIR", "FILE")
    return click.Option(
        [f"--{flag.name}", flag.key],
        # The Path type only enables shell completion; `config` validates the value.
        type=click.Path() if is_path else str,
        metavar=flag.metavar,
        help=flag.help,
        envvar=flag.variable,
        show_envvar=True,
    )


def default_data_dir(environment: Mapping[str, str]) -> Path:
    """Returns the data directory to use if neither --data-dir nor --config is given.

    The directory is below the user's XDG state directory, so that a restarted server finds its data from any working
    directory. For a user without a home directory, it is below the working directory.
    """
    state = environment.get(_STATE_VARIABLE, "")
    if state.startswith("/"):
        return Path(state) / "zkbridge"
    home = environment.get("HOME", "")
    if home.startswith("/") and Path(home).is_dir():
        return Path(home) / _STATE_DIRECTORY / "zkbridge"
    return Path(_NO_HOME_DIRECTORY).absolute()


def refusal_of_certificates(config: Config) -> str:
    """Loads the key store and the trust store, if TLS is enabled. Returns the error message, or "" on success."""
    if config.tls is None:
        return ""
    from zkbridge.tls.port_tls import PortTls

    try:
        PortTls(config.tls)
    except ConfigError as error:
        return str(error)
    return ""


def refusal_of_users(config: Config) -> str:
    """Loads the JAAS file, if one is configured. Returns the error message, or "" on success."""
    if config.sasl is None:
        return ""
    from zkbridge.config.sasl_users import read_users

    try:
        read_users(config.sasl)
    except ConfigError as error:
        return str(error)
    return ""


def refusal_of_data(data_dir: Path, flag: str = "--data-dir") -> str:
    """Returns an error message if the directory may hold a ZooKeeper server's data, or else ""."""
    # zkServer-initialize.sh and packages create the folder empty, and a member that never had a quorum leaves only its
    # epochs there. A folder that can't be listed may hold data.
    folder = data_dir / _ZOOKEEPER_DATA
    try:
        if not os.path.exists(folder) or not set(os.listdir(folder)) - _ZOOKEEPER_EPOCHS:
            return ""
    except OSError as error:
        return f"{folder} can't be listed ({error.strerror}); give {flag} a directory of its own"
    return (
        f"{data_dir} holds the data of a ZooKeeper server ({_ZOOKEEPER_DATA}), which zkbridge can't read; "
        f"give {flag} a directory of its own"
    )


def flags_of(values: Mapping[str, str | bool | None]) -> dict[str, str | None]:
    """Converts click's option values into the strings that `load_config` expects."""
    return {key: str(value).lower() if isinstance(value, bool) else value for key, value in values.items()}


def _serve(**values: str | bool | None) -> None:
    flags = flags_of(values)
    # The store publishes the command line at /debug/vars, but it can mask only etcd's own secret flags.
    sys.argv[1:] = FLAG_MASKER.arguments(sys.argv[1:])
    is_chosen = flags["data_dir"] is None and flags["config"] is None
    if is_chosen:
        flags["data_dir"] = str(default_data_dir(os.environ))
    try:
        config = load_config(flags, os.environ)
    except ConfigError as error:
        raise click.ClickException(str(error)) from error
    if refusal := refusal_of_certificates(config) or refusal_of_users(config):
        raise click.ClickException(refusal)
    if config.external_etcd is None:
        if refusal := refusal_of_data(config.data_dir):
            raise click.ClickException(refusal)
        _check_directory(config.data_dir)
    # Imported here, so that --help and usage errors do not load the server.
    import structlog

    from zkbridge.logs import set_up_logs

    set_up_logs(config.log_level)
    log = structlog.get_logger()
    log.info("zkbridge_starts", version=__version__, build=build_name(), python=sys.version.split()[0])
    if not is_compiled():
        log.info("plain_build", hint=HOW_TO_COMPILE)
    if is_chosen and config.external_etcd is None:
        log.info("data_dir_chosen", data_dir=str(config.data_dir), reason="no --data-dir was given")
    for warning in config.warnings:
        log.warning("config_key_ignored", reason=warning)
    for note in config.notes:
        log.info("config_keys_without_effect", reason=note)
    peer, ensemble = config.quorum_peer, config.ensemble
    if peer is not None and ensemble is not None and peer.unresolved_hosts:
        log.warning("own_name_awaited", hosts=list(peer.unresolved_hosts), reason="the name does not resolve")
        try:
            config = replace(config, ensemble=wait_own_addresses(peer, ensemble))
        except ConfigError as error:
            raise click.ClickException(str(error)) from error
    from zkbridge.server.app import run

    sys.exit(run(config))


def _check_directory(directory: Path) -> None:
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise click.ClickException(
            f"the data directory {directory} can't be created ({error.strerror}); give --data-dir a writable path"
        ) from error


COMMAND: Final = _Serve(
    "serve", callback=_serve, params=[option_of(flag) for flag in FLAGS], help=cli.SUBCOMMANDS["serve"][1]
)
