"""`zkbridge etcd-setup`: creates an etcd user with only the permissions that a zkbridge server needs."""

import asyncio

import click

from zkbridge import cli
from zkbridge.config.external_etcd import ExternalEtcd
from zkbridge.config.table.settings import ETCD_CACERT, ETCD_CERT, ETCD_KEY, PREFIX


@click.command("etcd-setup", help=cli.SUBCOMMANDS["etcd-setup"][1])
@click.option(
    "--etcd-endpoints",
    required=True,
    metavar="LIST",
    envvar="ZKBRIDGE_ETCD_ENDPOINTS",
    help="Endpoints of the etcd cluster, as HOST:PORT,...",
)
@click.option("--etcd-user", default="", metavar="NAME", help="etcd user who may create users, usually root.")
@click.option("--etcd-password", default="", metavar="TEXT", help="Password of --etcd-user.")
@click.option("--etcd-cacert", default="", metavar="FILE", help=ETCD_CACERT.help)
@click.option("--etcd-cert", default="", metavar="FILE", help=ETCD_CERT.help)
@click.option("--etcd-key", default="", metavar="FILE", help=ETCD_KEY.help)
@click.option("--prefix", default=PREFIX.default, show_default=True, help="Prefix of the tree's keys.")
@click.option("--bridge-user", default="zkbridge", show_default=True, help="Name of the new user and role.")
@click.option("--bridge-password", required=True, envvar="ZKBRIDGE_ETCD_PASSWORD", help="Password of the new user.")
def COMMAND(
    etcd_endpoints: str,
    etcd_user: str,
    etcd_password: str,
    etcd_cacert: str,
    etcd_cert: str,
    etcd_key: str,
    prefix: str,
    bridge_user: str,
    bridge_password: str,
) -> None:
    endpoints = tuple(endpoint.strip() for endpoint in etcd_endpoints.split(","))
    settings = ExternalEtcd(endpoints, etcd_user, etcd_password, etcd_cacert, etcd_cert, etcd_key)
    # Imported here, so that --help does not load the etcd client.
    from zkbridge.backend.external.permissions import set_up_user
    from zkbridge.backend.interface import BackendError

    admin = (etcd_user, etcd_password)
    try:
        done = asyncio.run(set_up_user(endpoints, admin, settings.certificates, prefix, bridge_user, bridge_password))
    except (BackendError, OSError) as error:
        raise click.ClickException(str(error)) from error
    for line in done:
        click.echo(line)
