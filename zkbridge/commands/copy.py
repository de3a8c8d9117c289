"""`zkbridge copy --from … --to …`: a tree moves between a data directory and an etcd cluster, both ways."""

import asyncio
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from zkbridge import cli
from zkbridge.config.external_etcd import ExternalEtcd, endpoints_of
from zkbridge.config.table.settings import ETCD_CACERT, ETCD_CERT, ETCD_KEY, ETCD_PASSWORD, ETCD_USER, PREFIX

if TYPE_CHECKING:
    from zkbridge.backend.external.copying import Place

_HELP: Final = f"""{cli.SUBCOMMANDS["copy"][1]}

A side is a data directory of `zkbridge serve`, or the endpoints of an etcd cluster. No server may run on the tree.
Znodes keep their data, ACL, times and versions; sessions end, and ephemerals with them. zxids are the new store's own.
"""


@click.command("copy", help=_HELP)
@click.option("--from", "source", required=True, metavar="DIR|HOST:PORT,...", help="Where the tree is.")
@click.option("--to", "target", required=True, metavar="DIR|HOST:PORT,...", help="Where it shall be.")
@click.option("--from-prefix", default=PREFIX.default, show_default=True, help="Prefix of the tree's keys there.")
@click.option("--to-prefix", default=PREFIX.default, show_default=True, help="Prefix of the new keys.")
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
    # Late, so that --help doesn't wait for the store.
    from zkbridge.backend.external.copying import Place, copy_tree
    from zkbridge.backend.interface import BackendError
    from zkbridge.commands.serve import refusal_of_data
    from zkbridge.keyspace.keys import FORMAT_VERSION
    from zkbridge.keyspace.records import KeyspaceError, encode_format
    from zkbridge.keyspace.transfer import carried_value

    def place(text: str, prefix: str) -> "Place":
        login = (etcd_user, etcd_password)
        endpoints = endpoints_of(text)
        if not endpoints:
            return Place(Path(text), (), login, None, prefix.encode())
        settings = ExternalEtcd(endpoints, *login, etcd_cacert, etcd_cert, etcd_key)
        return Place(None, endpoints, login, settings.certificates, prefix.encode())

    if not endpoints_of(target) and (refusal := refusal_of_data(Path(target), "--to")):
        raise click.ClickException(f"nothing was copied: {refusal}")
    sides = place(source, from_prefix), place(target, to_prefix)
    try:
        asyncio.run(copy_tree(*sides, carried_value, encode_format(FORMAT_VERSION), click.echo))
    except (BackendError, KeyspaceError, OSError) as error:
        raise click.ClickException(str(error)) from error
