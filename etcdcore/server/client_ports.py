"""Opens the client, HTTP and metrics listeners of a server, each with its TLS settings.

By default the client URLs serve gRPC, the JSON gateway and the HTTP pages. They serve only gRPC if
`listen_client_http_urls` is set, or if the gRPC server is grpcio, which cannot share a port.
"""

import asyncio
from typing import TYPE_CHECKING, Final, final

from etcdcore.config.errors import ConfigError
from etcdcore.config.settings import ServerConfig, TlsConfig
from etcdcore.config.urls import Url, parse_url
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.calls import MethodTable
from etcdcore.rpc.http import HttpHandler, HttpRequest, HttpResponse
from etcdcore.rpc.limits import RpcLimits
from etcdcore.rpc.listener import Listener
from etcdcore.rpc.listening import (
    NotFoundHandler,
    OpenPorts,
    StartError,
    address_of,
    by_address,
    check_certificates,
    limits_of,
    port_tls,
    with_auto,
)
from etcdcore.tls.pem import read_credentials

# grpcio is slow to import, so only a server that uses it loads it.
if TYPE_CHECKING:
    import grpc

    from etcdcore.rpc.grpcio_server import GrpcioServer

_log = get_logger()

_METRICS_PATHS: Final = ("/metrics", "/health", "/livez", "/readyz")


@final
class _MetricsPages(HttpHandler):
    """Serves only the metrics and health pages, for `--listen-metrics-urls`."""

    def __init__(self, pages: HttpHandler) -> None:
        self._pages: Final = pages

    async def handle(self, request: HttpRequest) -> HttpResponse:
        if any(request.path == path or request.path.startswith(path + "/") for path in _METRICS_PATHS):
            return await self._pages.handle(request)
        return await NotFoundHandler().handle(request)


@final
class ClientPorts:
    """All listeners of a server except the peer port."""

    def __init__(self, config: ServerConfig) -> None:
        self._config: Final = config
        self._open: Final = OpenPorts(config)
        self._grpcio: GrpcioServer | None = None
        self.client_urls: tuple[Url, ...] = ()
        """The URLs that serve clients. Port 0 is replaced by the port that was bound."""

    async def start(self, group: asyncio.TaskGroup, table: MethodTable, pages: HttpHandler) -> None:
        """Opens the listeners, with tasks in `group`. Call `stop` even if this raises StartError or ConfigError."""
        config = self._config
        _check_separate_addresses(config)
        limits = limits_of(config)
        client_tls = port_tls(config, config.client_tls, config.listen_client_urls + config.listen_client_http_urls)
        http_urls = config.listen_client_http_urls
        if config.grpc_server == "grpcio":
            self.client_urls = await self._start_grpcio(table, limits)
            if not http_urls:
                _log.warning(
                    "grpcio has the client port for itself: no gateway, no /health, no /metrics; "
                    "give --listen-client-http-urls to have them on a port of their own"
                )
        else:
            shared = Listener(group, table, NotFoundHandler() if http_urls else pages, limits)
            self.client_urls = await self._open.listen(
                shared, config.listen_client_urls, client_tls, "listen-client-urls"
            )
        no_methods = MethodTable()
        await self._open.listen(
            Listener(group, no_methods, pages, limits), http_urls, client_tls, "listen-client-http-urls"
        )
        metrics = Listener(group, no_methods, _MetricsPages(pages), limits)
        metrics_tls = client_tls or port_tls(config, config.client_tls, config.listen_metrics_urls)
        await self._open.listen(metrics, config.listen_metrics_urls, metrics_tls, "listen-metrics-urls")

    async def stop(self, grace_s: float) -> None:
        """Stops accepting connections and calls, and gives the calls in progress `grace_s` to finish."""
        async with asyncio.TaskGroup() as group:
            if self._grpcio is not None:
                group.create_task(self._grpcio.stop(grace_s), name="stop grpcio")
            group.create_task(self._open.stop(grace_s), name="stop listeners")

    async def _start_grpcio(self, table: MethodTable, limits: RpcLimits) -> tuple[Url, ...]:
        config = self._config
        tls = config.client_tls
        if tls.crl_file or tls.allowed_hostnames:
            raise ConfigError(
                "--client-crl-file and --client-cert-allowed-hostname are not supported with --grpc-server=grpcio, "
                "which does not show the whole certificate; use --grpc-server=own"
            )
        if tls.client_cert_auth and not tls.trusted_ca_file and tls.is_set:
            raise ConfigError(
                "--client-cert-auth needs --trusted-ca-file with --grpc-server=grpcio, which would let every client in "
                "without it; give that file, or use --grpc-server=own"
            )
        urls = config.listen_client_urls
        if any(len(sharing) > 1 for sharing in by_address(urls)):
            raise ConfigError(
                "--grpc-server=grpcio cannot serve TLS and plain connections on one port; "
                "give each URL of --listen-client-urls a port of its own, or use --grpc-server=own"
            )
        credentials = None
        if any(parse_url(url).is_secure for url in urls):
            check_certificates(config, tls, "client", urls)
            if tls.allowed_cns or tls.cipher_suites or tls.min_version == "TLS1.3":
                raise ConfigError(
                    "allowed-cn, --cipher-suites and --tls-min-version=TLS1.3 are not supported with "
                    "--grpc-server=grpcio, which would not enforce them; use --grpc-server=own"
                )
            credentials = _grpcio_credentials(with_auto(config, tls, urls, "client"))
        from etcdcore.rpc.grpcio_server import GrpcioServer

        self._grpcio = GrpcioServer(table, limits)
        try:
            ports = await self._grpcio.start(urls, credentials)
        except OSError as error:
            raise StartError(
                f"{error}; stop the process that uses the address, or change --listen-client-urls"
            ) from error
        parsed = [parse_url(url) for url in urls]
        pairs = zip(parsed, ports, strict=True)
        return tuple(url if url.is_unix else Url(url.scheme, url.host, port) for url, port in pairs)


def _check_separate_addresses(config: ServerConfig) -> None:
    """Raises ConfigError if a client URL and a client HTTP URL have the same address."""
    taken = {address_of(parse_url(url)) for url in config.listen_client_urls}
    for url in config.listen_client_http_urls:
        if address_of(parse_url(url)) in taken:
            raise ConfigError(
                f"--listen-client-urls and --listen-client-http-urls share the address of {url}; "
                "give one of them another port"
            )


def _grpcio_credentials(tls: TlsConfig) -> "grpc.ServerCredentials":
    import grpc

    try:
        pem = read_credentials(ca_file=tls.trusted_ca_file, cert_file=tls.cert_file, key_file=tls.key_file)
    except OSError as error:
        raise ConfigError(f"{error.filename} can't be read: {error.strerror}") from error
    return grpc.ssl_server_credentials([(pem.key, pem.chain)], pem.authorities or None, bool(pem.authorities))
