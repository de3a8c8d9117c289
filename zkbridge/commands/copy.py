"""`zkbridge copy`: copies a tree between a data directory and an etcd cluster, in either direction."""

import asyncio
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from zkbridge import cli
from zkbridge.config.external_etcd import ExternalEtcd, endpoints_of
from zkbridge.config.table.settings import ETCD_CACERT, ETCD_CERT, ETCD_KEY, ETCD_PASSWORD, ETCD_USER, PREFIX

if TYPE_CHECKING:
    from zkbridge.backend.external.copying import TreeLocation

_HELP: Final = f"""{cli.SUBCOMMANDS["copy"][1]}

The source and the target are each a data directory of `zkbridge serve` or the endpoints of an etcd cluster. Stop all
servers of the tree first. Znodes keep their data, ACLs, times and versions, and get new zxids. Sessions and ephemeral
znodes are not copied.
"""


@click.command("copy", help=_HELP)
@click.option("--from", "source", required=True, metavar="DIR|HOST:PORT,...", help="Source of the tree.")
@click.option("--to", "target", required=True, metavar="DIR|HOST:PORT,...", help="Target of the copy.")
@click.option("--from-prefix", default=PREFIX.default, show_default=True, help="Key prefix in the source.")
@click.option("--to-prefix", default=PREFIX.default, show_default=True, help="Key prefix in the target.")
@click.option("--etcd-user", default="", metavar="NAME", envvar="ZKBRIDGE_ETCD_USER", help=ETCD_USER.help)
@click.option("--etcd-password", default="", metavar="TEXT", envvar="ZKBRIDGE_ETCD_PASSWORD", help=ETCD_PASSWORD.help)
@click.option("--etcd-cacert", default="", metavar="FILE", help=ETCD_CACERT.help)
@click.option("--etcd-cert", default="", metavar="FILE", help=ETCD_CERT.help)
@click.option("--etcd-key", default="", metavar="FILE", help=ETCD_KEY.help)
def COMMAND(
    source: str,
    target: str,
    from_prefix: str,
    to_prefix: str,
    etcd_user: str,
    etcd_password: str,
    etcd_cacert: str,
    etcd_cert: str,
    etcd_key: str,
) -> None:
    # Imported here, so that --help does not load the store.
    from zkbridge.backend.external.copying import TreeLocation, copy_tree
    from zkbridge.backend.interface import BackendError
    from zkbridge.commands.serve import refusal_of_data
    from zkbridge.keyspace.keys import FORMAT_VERSION
    from zkbridge.keyspace.records import KeyspaceError, encode_format
    from zkbridge.keyspace.transfer import carried_value

    def location(text: str, prefix: str) -> "TreeLocation":
        login = (etcd_user, etcd_password)
        endpoints = endpoints_of(text)
        if not endpoints:
            return TreeLocation(Path(text), (), login, None, prefix.encode())
        settings = ExternalEtcd(endpoints, *login, etcd_cacert, etcd_cert, etcd_key)
        return TreeLocation(None, endpoints, login, settings.certificates, prefix.encode())

    if not endpoints_of(target) and (refusal := refusal_of_data(Path(target), "--to")):
        raise click.ClickException(f"nothing was copied: {refusal}")
    sides = location(source, from_prefix), location(target, to_prefix)
    try:
        asyncio.run(copy_tree(*sides, carried_value, encode_format(FORMAT_VERSION), click.echo))
    except (BackendError, KeyspaceError, OSError) as error:
        raise click.ClickException(str(error)) from error
