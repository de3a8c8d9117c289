"""Checks each new connection to etcd, and records what is wrong with each endpoint.

A connection is used only if the etcd member has a leader, is not a learner and runs a supported version (`versions`). A
zkbridge server also requires the member to answer a watch's progress requests. The command-line tools do not.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Final, NoReturn, final

import structlog

from etcdcore.client import Client, ClientTls, EndpointCheck, EtcdError, Probe, connect_http2
from zkbridge.backend.external.versions import refusal_of, warning_of
from zkbridge.backend.interface import BackendError

_log = structlog.get_logger()

REFUSAL_DELAY_S: Final = 1.5
"""How long a starting server retries before it exits, if it finds an unsupported etcd at every endpoint.

Retrying can help because one address may lead to several etcd members, of which only some are upgraded.
"""
CONNECT_TIMEOUT_S: Final = 10.0
"""How long a command-line tool, such as `copy`, waits for a usable etcd endpoint."""
NO_PROGRESS: Final = (
    "it does not answer a watch's progress requests, which `sync` depends on; etcd's grpc-proxy discards them: give "
    "--etcd-endpoints the members' own addresses, or those of a TCP proxy such as `etcd gateway`"
)
VERSION_UNKNOWN: Final = (
    "its version is not checked: this user may not call Status, and the port does not serve /version"
)
_DEADLINE_EXCEEDED: Final = 4
_UNAVAILABLE: Final = 14


class Endpoints(EndpointCheck):
    """Checks each endpoint's etcd version. `failures` and `warnings` map an endpoint to its latest problem."""

    def __init__(self, names: Sequence[str]) -> None:
        self._names: Final = tuple(dict.fromkeys(names))
        self.failures: Final[dict[str, str]] = {}
        self.warnings: Final[dict[str, str]] = {}
        self._versions: Final[dict[str, str]] = {}
        self._refusals: Final[dict[str, tuple[str, float]]] = {}
        """For each unsupported endpoint, the reason and the time at which it was first refused."""
        self._chosen = ""

    async def check(self, endpoint: str, probe: Probe) -> None:
        version = await probe.version()
        if version is not None and (refusal := refusal_of(version)):
            self._refuse(endpoint, refusal)
        self._versions[endpoint] = version or "unknown"
        self.warnings[endpoint] = VERSION_UNKNOWN if version is None else warning_of(version)

    def _refuse(self, endpoint: str, reason: str) -> NoReturn:
        _, since_s = self._refusals.get(endpoint, ("", asyncio.get_running_loop().time()))
        self._refusals[endpoint] = reason, since_s
        raise EtcdError(_UNAVAILABLE, reason)

    def failed(self, endpoint: str, reason: str) -> None:
        self.failures[endpoint] = reason
        if endpoint in self._refusals and self._refusals[endpoint][0] not in reason:
            del self._refusals[endpoint]
        if endpoint == self._chosen:
            self._chosen = ""

    def passed(self, endpoint: str, is_chosen: bool) -> None:
        self.failures.pop(endpoint, None)
        self._refusals.pop(endpoint, None)
        if is_chosen:
            self._chosen = endpoint

    def check_supported(self) -> None:
        """Raises BackendError if every endpoint has proved to be unsupported, so that retrying is pointless."""
        before_s = asyncio.get_running_loop().time() - REFUSAL_DELAY_S
        refused = [name for name, (_, since_s) in self._refusals.items() if since_s <= before_s]
        if refused and len(refused) == len(self._names):
            raise BackendError(self.explain(None))

    def explain(self, error: EtcdError | None) -> str:
        """Returns a message that says why etcd is unavailable.

        `error` is the error of the last call to etcd, or None if that call timed out. If no endpoint is connected, the
        message lists each endpoint's problem instead.
        """
        if self._chosen or not self._names:
            is_timeout = error is None or error.code == _DEADLINE_EXCEEDED
            reason = "timeout, no answer to a read" if error is None or is_timeout else error.text
            return f"{self._chosen or 'etcd'}: {reason}"
        reasons = [f"{name}: {self.failures.get(name, 'no answer yet')}" for name in self._names]
        return f"no endpoint of etcd is usable: {'; '.join(reasons)}"


@final
class BridgeEndpoints(Endpoints):
    """The check that a server runs on each etcd endpoint, logging each new problem.

    Besides the version, it tests that the endpoint answers a progress request for a watch on `key`.
    """

    def __init__(self, names: Sequence[str], key: bytes) -> None:
        super().__init__(names)
        self._key: Final = key

    async def check(self, endpoint: str, probe: Probe) -> None:
        known = self.warnings.get(endpoint)
        await super().check(endpoint, probe)
        if (warning := self.warnings[endpoint]) and warning != known:
            _log.warning("etcd_version_doubtful", endpoint=endpoint, reason=warning)
        if not await probe.answers_progress(self._key):
            self._refuse(endpoint, NO_PROGRESS)

    def failed(self, endpoint: str, reason: str) -> None:
        if self.failures.get(endpoint) != reason:
            _log.warning("etcd_endpoint_unusable", endpoint=endpoint, reason=reason)
        super().failed(endpoint, reason)

    def passed(self, endpoint: str, is_chosen: bool) -> None:
        if is_chosen:
            _log.info("etcd_connected", endpoint=endpoint, version=self._versions[endpoint])
        super().passed(endpoint, is_chosen)


def connect_checked(
    names: Sequence[str],
    login: tuple[str, str],
    certificates: tuple[str, str, str] | None,
    check: Endpoints,
    *,
    timeout_s: float | None = None,
    keepalive_s: tuple[float, float] = (0.0, 0.0),
) -> Client:
    """Returns an etcd client that connects on its first call and runs `check` on each new connection.

    `certificates` names the CA, certificate and key files, or is None without TLS. Raises BackendError if they are
    unreadable.
    """
    tls = None if certificates is None else ClientTls(*certificates)
    user, password = login
    try:
        return connect_http2(
            names, user=user, password=password, tls=tls, timeout_s=timeout_s, keepalive_s=keepalive_s, check=check
        )
    except OSError as error:
        raise BackendError(f"the certificates for etcd can't be read: {error}") from error


@asynccontextmanager
async def open_cluster(
    names: Sequence[str], login: tuple[str, str], certificates: tuple[str, str, str] | None, timeout_s: float
) -> AsyncIterator[Client]:
    """Yields a connected etcd client for a command-line tool. Raises BackendError if no endpoint is usable.

    On exit it writes the problems of individual endpoints to stderr.
    """
    endpoints = Endpoints(names)
    async with connect_checked(names, login, certificates, endpoints, timeout_s=timeout_s) as client:
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                await client.maintenance.status()
        except TimeoutError as error:
            raise BackendError(endpoints.explain(None)) from error
        except EtcdError as error:
            # Any other error comes from a usable member, for example if this user may not call Status.
            if error.code in (_UNAVAILABLE, _DEADLINE_EXCEEDED):
                raise BackendError(endpoints.explain(error)) from error
        try:
            yield client
        finally:
            for name, finding in (endpoints.warnings | endpoints.failures).items():
                if finding:
                    sys.stderr.write(f"Warning: {name}: {finding}\n")
