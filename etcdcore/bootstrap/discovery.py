"""etcd's v3 discovery: the members of a new cluster find each other through another etcd, the discovery cluster.

An operator first stores the new cluster's size there, under a discovery token. Each member then adds its name and peer
URLs and waits for the other members. The keys are below `/_etcd/registry/<token>`:

    _config/size          the number of members, in decimal
    members/<member id>   name=peer URL, with commas between several; the id is in hex

The first `size` members that register form the cluster. Source: etcd server/etcdserver/api/v3discovery/discovery.go.
"""

import asyncio
import posixpath
import re
import ssl
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, TypeVar
from urllib.parse import urlsplit

import structlog
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from etcdcore.apply.members import derive_member_id
from etcdcore.client import Client, ClientTls, EtcdError, connect
from etcdcore.config.settings import DiscoveryConfig, ServerConfig
from etcdcore.errors import UNAVAILABLE
from etcdcore.logs.logger import get_logger
from etcdcore.pb.kv_pb2 import KeyValue
from etcdcore.tls.certificates import common_name
from etcdcore.tls.context import make_context
from etcdcore.tls.pem import read_credentials

_log = get_logger()

PREFIX: Final = "/_etcd/registry"
DOUBLINGS_MAX: Final = 8
"""The exponent of the longest pause between retries of a discovery request: 2**8 = 256 seconds, as in etcd."""
WAIT_PAUSE_S: Final = 0.5
"""The interval at which the list of registered members is polled."""
_SIZE_MAX: Final = (1 << 63) - 1

T = TypeVar("T")


class DiscoveryRefused(Exception):
    """Discovery has failed and a retry cannot help. The text names the cause and, if there is one, the remedy."""


def parse_size(text: str) -> int:
    """Parses the expected cluster size, as stored in the discovery key `_config/size`. Raises DiscoveryRefused."""
    size = int(text) if re.fullmatch(r"[+-]?[0-9]+", text) else 0
    if not 0 < size <= _SIZE_MAX:
        raise DiscoveryRefused("discovery: size key is bad")
    return size


def registered(pairs: Sequence[KeyValue]) -> list[tuple[str, str]]:
    """Returns each member's key and `name=URL` line, in registration order. Malformed values are skipped."""
    members = [pair for pair in pairs if b"=" in pair.value]
    members.sort(key=lambda pair: pair.create_revision)
    return [(_text(pair.key), _text(pair.value)) for pair in members]


def initial_cluster(members: Sequence[tuple[str, str]], size: int) -> str:
    """Returns the cluster in the format of --initial-cluster, or "" while fewer than `size` members have registered."""
    return ",".join(line for _, line in members[:size]) if len(members) >= size else ""


def is_full(members: Sequence[tuple[str, str]], own_key: str, size: int) -> bool:
    """Returns whether the cluster is complete without this member, because `size` other members registered first."""
    return own_key not in [key for key, _ in members[:size]] and len(members) >= size


def _text(data: bytes) -> str:
    return data.decode(errors="replace").strip()


async def join_cluster(config: ServerConfig) -> str:
    """Registers this member, waits for the others, and returns the value for --initial-cluster. Raises
    DiscoveryRefused.
    """
    asked = config.discovery
    log = _log.bind(**{"discovery-token": asked.token, "discovery-endpoints": ",".join(asked.endpoints)})
    log.info("discovery started")
    urls = config.initial_advertise_peer_urls
    own_line = ",".join(sorted(f"{config.name}={url}" for url in urls))
    try:
        registration = _Registration(asked, f"{derive_member_id(urls, config.cluster_token):x}", log)
        cluster = await registration.join(own_line)
    except DiscoveryRefused as refusal:
        log.error("discovery failed", cluster="", error=str(refusal))
        raise
    log.info("discovery found all members", cluster=cluster)
    return cluster


class _Registration:
    """One member's registration at the discovery cluster."""

    def __init__(self, asked: DiscoveryConfig, member_id: str, log: structlog.stdlib.BoundLogger) -> None:
        folder = posixpath.normpath(f"{PREFIX}/{asked.token}")
        self._asked: Final = asked
        self._size_key: Final = f"{folder}/_config/size"
        self._members_key: Final = f"{folder}/members"
        self._own_key: Final = f"{self._members_key}/{member_id}"
        self._log: Final = log
        self._seen: Final[set[str]] = set()
        if bool(asked.cert) != bool(asked.key):
            raise DiscoveryRefused("--discovery-cert and --discovery-key must both be given, or none")
        try:
            self._connector: Final = _Connector(asked)
        except OSError as error:
            raise DiscoveryRefused(f"the files of --discovery-cert, -key and -cacert can't be used: {error}") from error

    async def join(self, own_line: str) -> str:
        """Registers this member's `name=URL` line, and waits until all members have registered.

        Returns the value for --initial-cluster.
        """
        await self._retry("cluster status check", self._check)
        await self._retry("register member itself", lambda client: self._register(client, own_line))
        while True:
            cluster = await self._retry("cluster status check", self._read_cluster)
            if cluster:
                return cluster
            await asyncio.sleep(WAIT_PAUSE_S)

    async def _retry(self, step: str, call: Callable[[Client], Awaitable[T]]) -> T:
        retries = 0
        while True:
            try:
                async with await self._connector.connect() as client:
                    return await call(client)
            except EtcdError as error:
                self._log.warning("no answer from discovery service", reason=step, error=str(error))
            # Retries continue until the server is stopped.
            retries += 1
            pause_s = 1 << min(retries, DOUBLINGS_MAX)
            self._log.warning("discovery request will be retried", reason=step, backoff=f"{pause_s}s")
            await asyncio.sleep(pause_s)

    async def _check(self, client: Client) -> None:
        """Raises DiscoveryRefused if the token has no valid size or the cluster is already full."""
        await self._read_cluster(client)

    async def _read_cluster(self, client: Client) -> str:
        """Returns the value for --initial-cluster, or "" until all members have registered. Raises DiscoveryRefused."""
        found = (await client.get(self._size_key)).kvs
        if not found:
            raise DiscoveryRefused(
                "discovery: size key not found; store the cluster's size under the token first: "
                f"etcdctl put {self._size_key} 1"
            )
        size = parse_size(found[0].value.decode(errors="replace"))
        members = registered((await client.get(self._members_key, prefix=True)).kvs)
        for key, line in members:
            if key not in self._seen:
                self._seen.add(key)
                self._log.info("discovery found a member", memberKey=key, memberInfo=line)
        if is_full(members, self._own_key, size):
            raise DiscoveryRefused("discovery: cluster is full; do not reuse a token, make a new one for each cluster")
        return initial_cluster(members, size)

    async def _register(self, client: Client, own_line: str) -> None:
        await client.put(self._own_key, own_line)
        self._log.info("discovery registered this member", memberKey=self._own_key, memberInfo=own_line)


class _Connector:
    """A factory for clients of the etcd cluster that serves discovery.

    The constructor raises OSError if a TLS file cannot be read.
    """

    def __init__(self, asked: DiscoveryConfig) -> None:
        self._asked: Final = asked
        is_secure = asked.cert or asked.cacert or asked.insecure_skip_tls_verify or not asked.insecure_transport
        self._tls: Final = ClientTls(asked.cacert, asked.cert, asked.key) if is_secure else None
        self._unverified_context: ssl.SSLContext | None = None
        if asked.insecure_skip_tls_verify:
            own = read_credentials(cert_file=asked.cert, key_file=asked.key)
            self._unverified_context = make_context(own, is_server=False, verify_mode=ssl.CERT_NONE)
            self._unverified_context.set_alpn_protocols(["h2"])

    async def connect(self) -> Client:
        """Returns a client of the discovery cluster. Raises EtcdError."""
        if self._unverified_context is not None:
            return await self._connect_unverified(self._unverified_context)
        return self._client(self._asked.endpoints, self._tls)

    async def _connect_unverified(self, context: ssl.SSLContext) -> Client:
        """Connects to the discovery cluster without verifying the server's TLS certificate.

        grpcio cannot skip verification. So this method first fetches the server's certificate, and then makes grpcio
        trust that certificate.
        """
        cause: Exception = OSError("no endpoint")
        for endpoint in self._asked.endpoints:
            parts = urlsplit(endpoint if "://" in endpoint else f"https://{endpoint}")
            if parts.scheme != "https":
                return self._client((endpoint,), self._tls)
            try:
                async with asyncio.timeout(self._asked.dial_timeout_s):
                    _, writer = await asyncio.open_connection(parts.hostname, parts.port, ssl=context)
                    encoded = writer.get_extra_info("ssl_object").getpeercert(True)
                    writer.close()
            except OSError as error:  # A timeout is an OSError.
                cause = error
                continue
            certificate = x509.load_der_x509_certificate(encoded)
            shown = ClientTls(
                cert_file=self._asked.cert,
                key_file=self._asked.key,
                ca_data=certificate.public_bytes(Encoding.PEM),
                server_name=_server_name_of(certificate),
            )
            return self._client((endpoint,), shown)
        raise EtcdError(UNAVAILABLE, f"no discovery endpoint answers: {cause or type(cause).__name__}") from cause

    def _client(self, endpoints: Sequence[str], tls: ClientTls | None) -> Client:
        asked = self._asked
        # As in clientv3, a user without a password is not authenticated.
        user = asked.user if asked.password else ""
        return connect(
            endpoints,
            user=user,
            password=asked.password,
            tls=tls,
            timeout_s=asked.request_timeout_s,
            dial_timeout_s=asked.dial_timeout_s,
            keepalive_s=(asked.keepalive_time_s, asked.keepalive_timeout_s),
        )


def _server_name_of(certificate: x509.Certificate) -> str:
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return common_name(certificate)
    found = [*names.get_values_for_type(x509.DNSName), *map(str, names.get_values_for_type(x509.IPAddress))]
    return found[0].replace("*", "any") if found else common_name(certificate)
