"""`zkbridge serve`: its options are made from `config.FLAGS`, the one list of settings."""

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
"""Below the home directory, as the XDG base directory specification has it."""
_NO_HOME_DIRECTORY: Final = "zkbridge-data"
_EXAMPLES: Final = """Examples:

  zkbridge serve
    Serves on 127.0.0.1:2181; the log's first lines say where the data lies.

  zkbridge serve --data-dir /var/lib/zkbridge --client-addr 0.0.0.0:2181 --etcd-addr 127.0.0.1:2379
    Serves other machines, and the store under the znodes to etcdctl.

  zkbridge serve --etcd-endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379
    Keeps nothing itself: any number of these serve the tree in that cluster.

  zkbridge serve --config zoo.cfg
    Takes the settings of a ZooKeeper server.
"""


def _meant_flag(word: str) -> str | None:
    """The flag that was probably meant by a word that belongs to none."""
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
    """Values stay text: `config` parses them, so that flags, environment and file get the same messages."""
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
        # A path for the shell's completion; nothing is checked here.
        type=click.Path() if is_path else str,
        metavar=flag.metavar,
        help=flag.help,
        envvar=flag.variable,
        show_envvar=True,
    )


def default_data_dir(environment: Mapping[str, str]) -> Path:
    """Where the data lies if nobody says: the same place from wherever the command is called."""
    state = environment.get(_STATE_VARIABLE, "")
    if state.startswith("/"):
        return Path(state) / "zkbridge"
    home = environment.get("HOME", "")
    if home.startswith("/") and Path(home).is_dir():
        return Path(home) / _STATE_DIRECTORY / "zkbridge"
    return Path(_NO_HOME_DIRECTORY).absolute()


def refusal_of_certificates(config: Config) -> str:
    """What is wrong with the files of TLS for clients; empty if nothing is, or if there is none."""
    if config.tls is None:
        return ""
    from zkbridge.tls.port_tls import PortTls

    try:
        PortTls(config.tls)
    except ConfigError as error:
        return str(error)
    return ""


def refusal_of_users(config: Config) -> str:
    """What is wrong with the file of SASL's users; empty if nothing is, or if there is none."""
    if config.sasl is None:
        return ""
    from zkbridge.config.sasl_users import read_users

    try:
        read_users(config.sasl)
    except ConfigError as error:
        return str(error)
    return ""


def refusal_of_data(data_dir: Path, flag: str = "--data-dir") -> str:
    """Why a server can't start in this directory; empty if it can."""
    # zkServer-initialize.sh and packages create the folder empty, and a member that never had a quorum leaves only its
    # epochs there. A folder that can't be listed may hold data.
    folder = data_dir / _ZOOKEEPER_DATA
    try:
        if not os.path.exists(folder) or not set(os.listdir(folder)) - _ZOOKEEPER_EPOCHS:
            return ""
    except OSError as error:
        return f"{folder} can't be listed ({error.strerror}); give {flag} a directory of its own"
    return (
        f"{data_dir} holds the data of a ZooKeeper server ({_ZOOKEEPER_DATA}), which the bridge can't read; "
        f"give {flag} a directory of its own"
    )


def flags_of(values: Mapping[str, str | bool | None]) -> dict[str, str | None]:
    """What click found, as `load_config` wants it."""
    return {key: str(value).lower() if isinstance(value, bool) else value for key, value in values.items()}


def _serve(**values: str | bool | None) -> None:
    flags = flags_of(values)
    # The store shows the command line at /debug/vars, and it knows only its own flags.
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
    # Late, so that --help and a wrong flag don't wait for the server's imports.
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
            f"the data directory {directory} can't be made ({error.strerror}); give --data-dir a writable path"
        ) from error


COMMAND: Final = _Serve(
    "serve", callback=_serve, params=[option_of(flag) for flag in FLAGS], help=cli.SUBCOMMANDS["serve"][1]
)
