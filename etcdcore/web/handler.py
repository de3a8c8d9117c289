"""Checks and routes every request on the client port that is not gRPC.

The rules run in the order of etcd's server/embed/serve.go:
1. `/v3beta/` is rewritten to `/v3/`.
2. Without TLS, the Host header must be in the whitelist. This stops DNS rebinding.
3. While auth is enabled, the JSON gateway refuses a client whose certificate has a common name. Such a client expects
   to be logged in under that name, which the gateway does not support.
4. CORS headers are added to the response. An OPTIONS request gets an empty response with these headers.
"""

import asyncio
import posixpath
from collections.abc import Mapping
from dataclasses import replace
from typing import Final, final

from etcdcore.config.settings import ServerConfig
from etcdcore.member.member import Member
from etcdcore.rpc.calls import MethodTable
from etcdcore.rpc.http import HttpHandler, HttpRequest, HttpResponse
from etcdcore.rpc.limits import GRPC_OVERHEAD_BYTES
from etcdcore.transport.transport import PeerTransport
from etcdcore.web import pages
from etcdcore.web.gateway.handler import Gateway
from etcdcore.web.health import CHECKS, HealthPages
from etcdcore.web.metrics.page import MetricsPage
from etcdcore.web.status import ServerStatus

_GATEWAY_PREFIX: Final = "/v3/"
_BETA_PREFIX: Final = "/v3beta/"
_CORS_HEADERS: Final = {
    "Access-Control-Allow-Methods": "POST, GET, OPTIONS, PUT, DELETE",
    "Access-Control-Allow-Headers": "accept, content-type, authorization",
}
_NAMED_CERTIFICATE: Final = (
    "the gateway does not authenticate by a certificate's common name; use a certificate without one, or gRPC"
)


def _wrong_host_text(host: str) -> str:
    return (
        f'host "{host}" is not in --host-whitelist; add it there, or connect over HTTPS. '
        "The server checks the Host header of plain HTTP requests to stop DNS rebinding."
    )


@final
class WebHandler(HttpHandler):
    """Serves one server's HTTP pages (such as `/health` and `/metrics`) and its JSON gateway.

    The tasks that read streamed request bodies run in `tasks`, which must outlive every connection. `/metrics` is
    served only if `member` is given.
    """

    def __init__(
        self,
        config: ServerConfig,
        table: MethodTable,
        status: ServerStatus,
        tasks: asyncio.TaskGroup,
        member: Member | None = None,
        peers: PeerTransport | None = None,
    ) -> None:
        self._config: Final = config
        self._status: Final = status
        if config.metrics == "extensive":
            table.handling_s = {}
        self._health: Final = HealthPages(status)
        self._metrics: Final = (
            None if member is None else MetricsPage(config, member, table, status, self._health.counts, peers)
        )
        self._gateway: Final = (
            Gateway(table, tasks, config.max_request_bytes + GRPC_OVERHEAD_BYTES)
            if config.enable_grpc_gateway
            else None
        )

    def takes_websocket(self, request: HttpRequest) -> bool:
        request = _as_v3(request)
        return self._gateway is not None and request.path.startswith(_GATEWAY_PREFIX) and self._refusal(request) is None

    async def handle(self, request: HttpRequest) -> HttpResponse:
        request = _as_v3(request)
        refusal = self._refusal(request)
        if refusal is not None:
            return refusal
        cors = self._cors(request.headers.get("origin", ""))
        response = HttpResponse(200) if request.method == "OPTIONS" else await self._page(request)
        return replace(response, headers={**response.headers, **cors})

    def _refusal(self, request: HttpRequest) -> HttpResponse | None:
        if not request.is_secure:
            host = _host_name(request.headers.get("host", ""))
            if not _is_listed(host, self._config.host_whitelist):
                return pages.plain_error(421, _wrong_host_text(host))
        elif (
            request.common_name
            and self._config.client_tls.client_cert_auth
            and self._gateway is not None
            and request.path.startswith(_GATEWAY_PREFIX)
            and self._status.is_auth_enabled()
        ):
            return pages.plain_error(400, _NAMED_CERTIFICATE)
        return None

    def _cors(self, origin: str) -> Mapping[str, str]:
        if _is_listed("*", self._config.cors):
            return {**_CORS_HEADERS, "Access-Control-Allow-Origin": "*"}
        if _is_listed(origin, self._config.cors):
            return {**_CORS_HEADERS, "Access-Control-Allow-Origin": origin}
        return {}

    async def _page(self, request: HttpRequest) -> HttpResponse:
        path = request.path
        cleaned = _clean(path)
        if cleaned != path or (path == "/v3" and self._gateway is not None):
            return pages.redirect(request, cleaned + "/" if path == "/v3" else cleaned)
        if path.startswith(_GATEWAY_PREFIX) and self._gateway is not None:
            return await self._gateway.handle(request)
        if path == "/health":
            return await self._health.health(request)
        if path[1:].partition("/")[0] in CHECKS:
            return await self._health.checks(request)
        if path == "/version":
            return pages.version(request, self._status)
        if path == "/metrics" and self._metrics is not None:
            return self._metrics.answer()
        if path == "/debug/vars":
            return pages.variables(request)
        return pages.not_found()


def _as_v3(request: HttpRequest) -> HttpRequest:
    if not request.path.startswith(_BETA_PREFIX):
        return request
    return replace(request, path=_GATEWAY_PREFIX + request.path.removeprefix(_BETA_PREFIX))


def _is_listed(value: str, allowed: tuple[str, ...]) -> bool:
    """Checks a value against an allow list. An empty list, or one with "*", allows every value."""
    return not allowed or "*" in allowed or value in allowed


def _host_name(host: str) -> str:
    """Returns a Host header's host, without the port and without the brackets of an IPv6 address."""
    if host.startswith("["):
        return host[1:].partition("]")[0]
    return host.rpartition(":")[0] if host.count(":") == 1 else host


def _clean(path: str) -> str:
    """Normalizes a path as Go's ServeMux does: removes empty, `.` and `..` elements, and keeps a trailing slash."""
    cleaned = posixpath.normpath("/" + path.lstrip("/"))
    return cleaned + "/" if path.endswith("/") and cleaned != "/" else cleaned
