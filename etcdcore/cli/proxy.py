"""The subcommands `etcdcore gateway start` and `etcdcore grpc-proxy start`, with etcd's flags.

The proxies are imported on demand, so that other subcommands start quickly.
"""

import asyncio
import signal
import sys
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click
from click.core import ParameterSource

from etcdcore.cli.argv import SubcommandFirstGroup
from etcdcore.config.durations import parse_duration
from etcdcore.config.errors import ConfigError
from etcdcore.config.settings import ServerConfig

if TYPE_CHECKING:
    from etcdcore.client.remote import RemoteChannel
    from etcdcore.proxy.discovery import FoundEndpoint
    from etcdcore.proxy.grpc_proxy import GrpcProxy

_LISTEN: Final = "127.0.0.1:23790"
_STOP_GRACE_S: Final = 5.0


class _Duration(click.ParamType):  # type: ignore[type-arg]  # Before click 8.4 the class takes no type argument.
    name = "duration"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        if isinstance(value, float):
            return value
        try:
            return parse_duration(str(value))
        except ConfigError as error:
            self.fail(str(error), param, ctx)


_DURATION: Final = _Duration()


@click.group("gateway", cls=SubcommandFirstGroup)
def gateway() -> None:
    """A TCP proxy that gives a changing set of servers one stable address."""


@click.group("grpc-proxy", cls=SubcommandFirstGroup)
def grpc_proxy() -> None:
    """A gRPC proxy that merges watches and lease renewals, caches reads, and can prefix all keys."""


def _discovery(command: Callable[..., None]) -> Callable[..., None]:
    for option in (
        click.option("--insecure-discovery", is_flag=True, help="Accept SRV records of servers without TLS."),
        click.option("--discovery-srv-name", default="", help="Suffix of the SRV service name."),
        click.option("--discovery-srv", default="", help="Domain whose SRV records name the servers."),
        click.option("--endpoints", default="127.0.0.1:2379", show_default=True, help="Servers, separated by commas."),
        click.option("--listen-addr", default=_LISTEN, show_default=True, help="Address to listen on."),
    ):
        command = option(command)
    return command


def _without_effect(command: Callable[..., None]) -> Callable[..., None]:
    """Adds the flags of etcd's gRPC proxy that are accepted but have no effect."""
    for option in (
        click.option("--dial-keepalive-time", default="0s", help="No effect: servers are not pinged."),
        click.option("--dial-keepalive-timeout", default="20s", help="No effect: servers are not pinged."),
        click.option("--permit-without-stream", is_flag=True, help="No effect: servers are not pinged."),
        click.option("--max-send-bytes", type=int, default=1572864, help="No effect: the limit is 2 MiB."),
        click.option("--enable-pprof", is_flag=True, help="No effect: pprof is specific to Go."),
        click.option("--debug", is_flag=True, help="No effect."),
        click.option("--experimental-enable-grpc-logging", is_flag=True, help="No effect."),
    ):
        command = option(command)
    return command


@gateway.command("start")
@_discovery
@click.option("--retry-delay", type=_DURATION, default="1m0s", show_default=True, help="Backoff for a failed server.")
@click.option("--trusted-ca-file", default="", help="If set, discovery uses only servers with TLS.")
def gateway_start(
    listen_addr: str,
    endpoints: str,
    discovery_srv: str,
    discovery_srv_name: str,
    insecure_discovery: bool,
    retry_delay: float,
    trusted_ca_file: str,
) -> None:
    """Start the gateway."""
    from etcdcore.proxy.gateway import TcpGateway

    host, port = _address(listen_addr)
    if retry_delay <= 0:
        raise click.BadParameter(f"must be more than 0s, got {retry_delay}s", param_hint="--retry-delay")

    async def serve() -> None:
        found = await _find_endpoints(
            endpoints, discovery_srv, discovery_srv_name, insecure_discovery and not trusted_ca_file
        )
        ready = asyncio.get_running_loop().create_future()
        ready.add_done_callback(lambda done: _announce("gateway", host, done))
        await TcpGateway(found, retry_delay).serve(host, port, ready)

    _run(serve())


@grpc_proxy.command("start")
@_discovery
@click.option(
    "--endpoints-auto-sync-interval",
    type=_DURATION,
    default="0s",
    show_default=True,
    help="Interval for updating the endpoints from the member list; 0 disables it.",
)
@click.option("--advertise-client-url", default=_LISTEN, show_default=True, help="The address to register.")
@click.option("--resolver-prefix", default="", help="Key prefix under which all proxies register.")
@click.option("--resolver-ttl", type=click.IntRange(0), default=0, help="TTL of the registration in seconds.")
@click.option("--namespace", default="", help="Prefix to add to all keys of the clients.")
@click.option("--metrics-addr", default="", help="A URL on which /metrics and /health are served as well.")
@click.option("--cert", default="", help="Client certificate for connections to the servers.")
@click.option("--key", default="", help="Key file of --cert.")
@click.option("--cacert", default="", help="CA file for verifying the servers.")
@click.option("--cert-file", default="", help="Certificate that the proxy presents to clients.")
@click.option("--key-file", default="", help="Key file of --cert-file.")
@click.option("--trusted-ca-file", default="", help="CA file for client certificates, which become mandatory.")
@click.option("--client-crl-file", default="", help="Revocation list for client certificates.")
@click.option("--tls-min-version", default="TLS1.2", show_default=True)
@click.option("--tls-max-version", default="")
@click.option("--max-recv-bytes", type=click.IntRange(1), default=2147483647, show_default=True)
@click.option("--max-concurrent-streams", type=click.IntRange(1), default=4294967295, show_default=True)
@click.option("--grpc-keepalive-min-time", type=_DURATION, default="5s", show_default=True)
@click.option("--grpc-keepalive-interval", type=_DURATION, default="2h0m0s", show_default=True)
@click.option("--grpc-keepalive-timeout", type=_DURATION, default="20s", show_default=True)
@click.option("--listen-cipher-suites", default="", help="Cipher suites of TLS 1.2 for clients.")
@click.option("--auto-tls", is_flag=True, help="Generate a self-signed certificate for the client port.")
@click.option("--self-signed-cert-validity", type=click.IntRange(1), default=1, help="Its validity in years.")
@click.option("--data-dir", default="default.proxy", show_default=True, help="Directory for the certificate.")
@_without_effect
def proxy_start(
    listen_addr: str,
    endpoints: str,
    discovery_srv: str,
    discovery_srv_name: str,
    insecure_discovery: bool,
    endpoints_auto_sync_interval: float,
    advertise_client_url: str,
    resolver_prefix: str,
    resolver_ttl: int,
    namespace: str,
    metrics_addr: str,
    cert: str,
    key: str,
    cacert: str,
    cert_file: str,
    key_file: str,
    trusted_ca_file: str,
    client_crl_file: str,
    tls_min_version: str,
    tls_max_version: str,
    max_recv_bytes: int,
    max_concurrent_streams: int,
    grpc_keepalive_min_time: float,
    grpc_keepalive_interval: float,
    grpc_keepalive_timeout: float,
    listen_cipher_suites: str,
    auto_tls: bool,
    self_signed_cert_validity: int,
    data_dir: str,
    **without_effect: object,
) -> None:
    """Start the proxy."""
    from etcdcore.client.certificates import ClientTls
    from etcdcore.client.remote import RemoteChannel
    from etcdcore.config.settings import TlsConfig
    from etcdcore.logs.logger import get_logger
    from etcdcore.proxy.grpc_proxy import GrpcProxy, ProxyConfig
    from etcdcore.proxy.upstream import Upstream
    from etcdcore.rpc.calls import MethodTable
    from etcdcore.rpc.limits import RpcLimits
    from etcdcore.rpc.listener import Listener
    from etcdcore.rpc.listening import CertificateVerifier, check_enforceable
    from etcdcore.tls.certificates import ServerTls, self_signed

    host, port = _address(listen_addr)
    for name in without_effect:
        if click.get_current_context().get_parameter_source(name) is ParameterSource.COMMANDLINE:
            click.echo(f"grpc-proxy: --{name.replace('_', '-')} has no effect here", err=True)
    if cert and (refusal := _check_proxy_certificate(cert)):
        raise click.ClickException(refusal)
    if bool(resolver_prefix) != bool(resolver_ttl):
        raise click.UsageError("--resolver-prefix and --resolver-ttl go together: give both or none")
    limits = RpcLimits(
        max_recv_bytes,
        max_concurrent_streams,
        grpc_keepalive_min_time,
        grpc_keepalive_interval,
        grpc_keepalive_timeout,
    )
    config = ProxyConfig(namespace, advertise_client_url, resolver_prefix, resolver_ttl)
    try:
        server_tls = TlsConfig(
            cert_file,
            key_file,
            trusted_ca_file,
            crl_file=client_crl_file,
            auto_tls=auto_tls,
            validity_years=self_signed_cert_validity,
            cipher_suites=tuple(filter(None, listen_cipher_suites.split(","))),
            min_version=tls_min_version,
            max_version=tls_max_version,
        )
        check_enforceable(server_tls, "client")
        if auto_tls and not cert_file:
            server_tls = self_signed(Path(data_dir) / "fixtures" / "proxy", [host or "localhost"], server_tls)
        port_tls = ServerTls(server_tls) if server_tls.cert_file else None
    except ConfigError as error:
        raise click.UsageError(str(error)) from error
    context = None if port_tls is None else port_tls.context
    verifier = None if port_tls is None else CertificateVerifier(port_tls, "client")

    async def serve() -> None:
        found = await _find_endpoints(endpoints, discovery_srv, discovery_srv_name, insecure_discovery)
        is_secure = bool(cacert or cert) or any(endpoint.is_secure for endpoint in found)
        tls = ClientTls(cacert, cert, key) if is_secure else None
        channel = RemoteChannel([endpoint.address for endpoint in found], tls)
        proxy = GrpcProxy(Upstream(channel), config)
        async with asyncio.TaskGroup() as group:
            listener = Listener(group, proxy.table, proxy.pages, limits)
            metrics_listener = Listener(group, MethodTable(), proxy.pages, limits)
            serving = group.create_task(_serve_proxy(proxy, channel, endpoints_auto_sync_interval), name="grpc_proxy")
            scheme = "https" if context is not None else "http"
            bound = await listener.start(f"{scheme}://{host}:{port}", context, verifier=verifier)
            address = f"[{host}]:{bound}" if ":" in host else f"{host}:{bound}"
            get_logger().info("listening for gRPC proxy client requests", address=address)
            if metrics_addr:
                await metrics_listener.start(metrics_addr, context, verifier=verifier)
            click.echo(f"grpc-proxy: listening on {host}:{bound}", err=True)
            get_logger().info("started gRPC proxy", address=address)
            try:
                await asyncio.Event().wait()
            finally:
                serving.cancel()
                await metrics_listener.stop(0)
                await listener.stop(_STOP_GRACE_S)
                await channel.close()

    _run(serve())


async def _serve_proxy(proxy: "GrpcProxy", channel: "RemoteChannel", interval_s: float) -> None:
    if interval_s <= 0:
        await proxy.serve()
        return
    from etcdcore.proxy.endpoints import serve_endpoint_sync

    async with asyncio.TaskGroup() as group:
        syncing = group.create_task(serve_endpoint_sync(channel, interval_s), name="sync endpoints")
        await proxy.serve()
        syncing.cancel()


def _check_proxy_certificate(cert_file: str) -> str:
    """Checks the certificate with which the gRPC proxy connects to etcd. Returns an error message, or an empty string.

    The certificate must be readable and, as for etcd's own proxy, must have no common name. With authentication
    enabled, etcd takes the common name as a user name, so all clients of the proxy would act as that user.
    """
    from cryptography import x509

    from etcdcore.tls.certificates import common_name
    from etcdcore.tls.pem import plain_certificates, read_pem

    try:
        certificate = x509.load_pem_x509_certificate(plain_certificates(read_pem(cert_file)))
    except (OSError, ValueError) as error:
        return f"--cert {cert_file} can't be used: {error}"
    name = common_name(certificate)
    return f"cert has non empty Common Name ({name}): {cert_file}; give the proxy one without" if name else ""


async def _find_endpoints(endpoints: str, domain: str, name: str, insecure: bool) -> "list[FoundEndpoint]":
    from etcdcore.proxy.discovery import FoundEndpoint, discover

    if domain:
        return await discover(domain, name, insecure=insecure)
    found: list[FoundEndpoint] = []
    for endpoint in endpoints.split(","):
        scheme, separator, rest = endpoint.strip().partition("://")
        host, port = _address(rest if separator else endpoint.strip())
        found.append(FoundEndpoint(host, port, 0, 0, separator != "" and scheme == "https"))
    return found


def _address(text: str) -> tuple[str, int]:
    """Parses `host:port`. Raises click.UsageError."""
    host, separator, port = text.strip().rstrip("/").rpartition(":")
    if not separator or not port.isdecimal() or int(port) > 65535:
        raise click.UsageError(f"{text!r} is not an address; expected host:port")
    return host.strip("[]"), int(port)


def _announce(what: str, host: str, done: "asyncio.Future[int]") -> None:
    if not done.cancelled() and done.exception() is None:
        click.echo(f"{what}: listening on {host}:{done.result()}", err=True)


def _run(work: Coroutine[Any, Any, None]) -> None:
    """Runs a proxy's coroutine until SIGTERM or SIGINT.

    If the proxy cannot start, prints the error and exits with status 1.
    """
    import uvloop

    from etcdcore.logs.setup import set_up_logs
    from etcdcore.proxy.discovery import DiscoveryError

    set_up_logs(ServerConfig())

    async def until_signal() -> None:
        task = asyncio.current_task()
        assert task is not None, "runs as a task"
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, task.cancel)
        await work

    try:
        uvloop.run(until_signal())
    except asyncio.CancelledError:
        sys.exit(0)
    except (OSError, DiscoveryError) as error:
        raise click.ClickException(str(error)) from error
    except ExceptionGroup as group:
        expected, bugs = group.split((OSError, DiscoveryError))
        if bugs is not None or expected is None:
            raise
        raise click.ClickException(str(_first(expected))) from group


def _first(group: BaseException) -> BaseException:
    return _first(group.exceptions[0]) if isinstance(group, BaseExceptionGroup) else group
