"""Opens a server's ports from its configuration: groups URLs by address, loads certificates and checks TLS flags."""

import asyncio
import os
import ssl
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final, final

from etcdcore.config.errors import ConfigError
from etcdcore.config.settings import ServerConfig, TlsConfig
from etcdcore.config.urls import Url, parse_url
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.http import HttpHandler, HttpRequest, HttpResponse
from etcdcore.rpc.limits import GRPC_OVERHEAD_BYTES, RpcLimits
from etcdcore.rpc.listener import ClientVerifier, Listener

if TYPE_CHECKING:
    from etcdcore.tls.certificates import ServerTls  # Importing cryptography is slow, and only TLS needs it.

_log = get_logger()


class StartError(Exception):
    """The server cannot start. The message gives the cause and the remedy."""


@final
class CertificateVerifier(ClientVerifier):
    def __init__(self, tls: "ServerTls", endpoint: str) -> None:
        self._tls: Final = tls
        self._endpoint: Final = endpoint

    @property
    def endpoint(self) -> str:
        return self._endpoint

    def server_name(self, ssl_object: ssl.SSLObject) -> str:
        return self._tls.server_name(ssl_object)

    def handshake_began(self) -> list[str]:
        return self._tls.handshake_began()

    def refusal(self, ssl_object: ssl.SSLObject) -> str:
        from etcdcore.tls.certificates import TlsRefused

        try:
            self._tls.check_client(ssl_object)
        except TlsRefused as error:
            return str(error)
        return ""


@final
class NotFoundHandler(HttpHandler):
    async def handle(self, request: HttpRequest) -> HttpResponse:
        return HttpResponse(404, {"Content-Type": "text/plain; charset=utf-8"}, b"404 page not found\n")


@final
class OpenPorts:
    """Starts a server's listeners on their configured URLs, and stops all of them together."""

    def __init__(self, config: ServerConfig) -> None:
        self._config: Final = config
        self._listeners: Final[list[Listener]] = []

    async def listen(
        self, listener: Listener, urls: Sequence[str], tls: "ServerTls | None", flag: str
    ) -> tuple[Url, ...]:
        """Listens on `urls` and returns them with port 0 replaced by the actual port.

        Raises StartError, after which the caller must still call `stop`.
        """
        bound = []
        self._listeners.append(listener)
        for sharing in by_address(urls):
            # If several URLs share the address, listen on the secure one, which then accepts plaintext too.
            url = max(sharing, key=lambda one: one.is_secure)
            context = None if tls is None else tls.context
            endpoint = "peer" if flag == "listen-peer-urls" else "client"
            verifier = None if tls is None or not url.is_secure else CertificateVerifier(tls, endpoint)
            reuse_port = self._config.socket_reuse_port
            try:
                port = await listener.start(
                    str(url), context, verifier=verifier, reuse_port=reuse_port, is_mixed=len(sharing) > 1
                )
            except OSError as error:
                raise StartError(_cannot_listen(url, flag, error)) from error
            bound += [one if one.is_unix else Url(one.scheme, one.host, port) for one in sharing]
        return tuple(bound)

    async def stop(self, grace_s: float) -> None:
        """Stops all listeners, giving the calls in progress up to `grace_s` to finish."""
        async with asyncio.TaskGroup() as group:
            for listener in self._listeners:
                group.create_task(listener.stop(grace_s), name="stop listener")


def by_address(urls: Sequence[str]) -> list[list[Url]]:
    """Groups listen URLs that have the same address.

    As in etcd, an http and an https URL with the same address share one socket. The first byte of each connection shows
    whether the client uses TLS.
    """
    sharing: dict[tuple[str, int, str], list[Url]] = {}
    for url in dict.fromkeys(map(parse_url, urls)):
        sharing.setdefault(address_of(url), []).append(url)
    return list(sharing.values())


def address_of(url: Url) -> tuple[str, int, str]:
    return url.host, url.port, url.path


def _cannot_listen(url: Url, flag: str, error: OSError) -> str:
    cause = os.strerror(error.errno) if error.errno else str(error)
    return f"cannot listen on {url}: {cause}; stop the process that uses the address, or change --{flag}"


def port_tls(config: ServerConfig, tls: TlsConfig, urls: Sequence[str], port: str = "client") -> "ServerTls | None":
    """Returns the server-side TLS settings for one port, or None if none of the port's `urls` uses TLS."""
    if not any(parse_url(url).is_secure for url in urls):
        if tls.is_set and urls:
            _log.warning("the URLs are not https, so the certificate is not used", urls=list(urls))
        if urls and (flags := _checking_flags(tls, port)):
            _log.warning(
                "the URLs are not https, so callers' certificates are not checked", urls=list(urls), flags=flags
            )
        return None
    check_certificates(config, tls, port, urls)
    from etcdcore.tls.certificates import ServerTls

    return ServerTls(with_auto(config, tls, urls, port))


def check_certificates(config: ServerConfig, tls: TlsConfig, port: str, urls: Sequence[str]) -> None:
    if tls.is_set:
        check_enforceable(tls, port)
        return
    prefix = "" if port == "client" else f"{port}-"
    secure = [url for url in urls if parse_url(url).is_secure]
    asking = {
        "listen-client-urls": config.listen_client_urls,
        "listen-client-http-urls": config.listen_client_http_urls,
        "listen-metrics-urls": config.listen_metrics_urls,
        "listen-peer-urls": config.listen_peer_urls,
    }
    flags = [f"--{flag}" for flag, named in asking.items() if set(named) & set(secure)]
    raise ConfigError(
        f"{' and '.join(flags)} {','.join(secure)} with the scheme https: "
        f"--{prefix}cert-file and --{prefix}key-file (or --{prefix}auto-tls) must be given"
    )


def check_enforceable(tls: TlsConfig, port: str) -> None:
    """Raises ConfigError if a TLS flag asks for client certificates, but a file needed to verify them is not set.

    For example, `--client-cert-auth` needs `--cert-file`. etcd would start without that file and accept every client.
    """
    flags = ", ".join(_checking_flags(tls, port))
    prefix = "" if port == "client" else f"{port}-"
    if flags and not tls.cert_file:
        raise ConfigError(
            f"{flags}: callers could connect without a certificate; "
            f"give --{prefix}cert-file and --{prefix}key-file, which --{prefix}auto-tls does not replace here"
        )
    if flags and not (tls.trusted_ca_file or tls.client_cert_auth):
        raise ConfigError(f"{flags}: callers could connect without a certificate; give --{prefix}trusted-ca-file")


def _checking_flags(tls: TlsConfig, port: str) -> list[str]:
    """Returns the names of the TLS flags that are set and that restrict which clients or peers may connect."""
    prefix = "" if port == "client" else f"{port}-"
    given = {
        f"--{prefix}client-cert-auth": tls.client_cert_auth,
        f"--{prefix}trusted-ca-file": bool(tls.trusted_ca_file),
        f"--{port}-crl-file": bool(tls.crl_file),
        f"--{port}-cert-allowed-cn": bool(tls.allowed_cns),
        f"--{port}-cert-allowed-hostname": bool(tls.allowed_hostnames),
    }
    return [flag for flag, is_set in given.items() if is_set]


def with_auto(config: ServerConfig, tls: TlsConfig, urls: Sequence[str], port: str) -> TlsConfig:
    if tls.cert_file or not tls.auto_tls:
        return tls
    hosts = tuple(dict.fromkeys(url.host for url in map(parse_url, urls) if url.host))
    from etcdcore.tls.certificates import self_signed

    return self_signed(Path(config.data_path) / "fixtures" / port, hosts or ("localhost",), tls)


def limits_of(config: ServerConfig) -> RpcLimits:
    return RpcLimits(
        config.max_request_bytes + GRPC_OVERHEAD_BYTES,
        config.max_concurrent_streams,
        config.grpc_keepalive_min_time_s,
        config.grpc_keepalive_interval_s,
        config.grpc_keepalive_timeout_s,
        config.warning_unary_request_duration_s,
    )


def peer_tls_of(config: ServerConfig) -> TlsConfig:
    """Returns the TLS settings for dialing other members, which are those of the peer port. Raises ConfigError."""
    urls = config.listen_peer_urls
    is_secure = any(parse_url(url).is_secure for url in urls)
    return with_auto(config, config.peer_tls, urls, "peer") if is_secure else config.peer_tls
