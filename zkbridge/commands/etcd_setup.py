"""`zkbridge etcd-setup`: a user of an etcd cluster who may do what a bridge has to, and nothing else."""

import asyncio

import click

from zkbridge import cli
from zkbridge.config.external_etcd import ExternalEtcd
from zkbridge.config.table.settings import ETCD_CACERT, ETCD_CERT, ETCD_KEY, PREFIX


@click.command("etcd-setup", help=cli.SUBCOMMANDS["etcd-setup"][1])
@click.option("--etcd-endpoints", required=True, metavar="LIST", envvar="ZKBRIDGE_ETCD_ENDPOINTS", help="HOST:PORT,...")
@click.option("--etcd-user", default="", metavar="NAME", help="Who may make users, root as a rule.")
@click.option("--etcd-password", default="", metavar="TEXT", help="The password of that user.")
@click.option("--etcd-cacert", default="", metavar="FILE", help=ETCD_CACERT.help)
@click.option("--etcd-cert", default="", metavar="FILE", help=ETCD_CERT.help)
@click.option("--etcd-key", default="", metavar="FILE", help=ETCD_KEY.help)
@click.option("--prefix", default=PREFIX.default, show_default=True, help="Prefix of the tree's keys.")
@click.option("--bridge-user", default="zkbridge", show_default=True, help="The user, and role, to be made.")
@click.option("--bridge-password", required=True, envvar="ZKBRIDGE_ETCD_PASSWORD", help="The password of the new user.")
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
    # Late, so that --help doesn't wait for the library.
    from zkbridge.backend.external.permissions import set_up_user
    from zkbridge.backend.interface import BackendError

    admin = (etcd_user, etcd_password)
    try:
        done = asyncio.run(set_up_user(endpoints, admin, settings.certificates, prefix, bridge_user, bridge_password))
    except (BackendError, OSError) as error:
        raise click.ClickException(str(error)) from error
    for line in done:
        click.echo(line)
