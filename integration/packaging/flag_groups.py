"""Starts installed servers with every flag that has an effect. Each group of flags is one etcdcore server.

A mistake in compiled code shows only when that code runs, and most code behind a flag runs only with the flag. Each
value therefore differs from the default.
"""

from __future__ import annotations

import ssl
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Final

import grpc
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePrivateKey
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_pem_private_key,
    pkcs12,
)
from cryptography.x509 import load_pem_x509_certificate

from integration.peers.etcd import Certificates, OurEtcd
from integration.peers.process import free_port
from tests.certificates import Authority, Pair

PUT_PATH: Final = "/etcdserverpb.KV/Put"
RANGE_PATH: Final = "/etcdserverpb.KV/Range"
WATCH_PATH: Final = "/etcdserverpb.Watch/Watch"
WATCH: Final = b"\x0a\x03\x0a\x01k"
PUT: Final = b"\x0a\x01k\x12\x01v"
RANGE: Final = b"\x0a\x01k"
ANSWER_TIMEOUT_S: Final = 30.0
STORE_PASSWORD: Final = "secret"
SASL: Final = {"mechanism": "DIGEST-MD5", "username": "bob", "password": "secret"}
"""kazoo's SASL options for the only user in `FlagFiles.users`."""


class FlagFiles:
    """Creates, on demand, the certificates and other files that flags refer to."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    @cached_property
    def authority(self) -> Authority:
        return Authority(self.folder / "pki")

    @cached_property
    def server(self) -> Pair:
        return self.authority.issue("server")

    @cached_property
    def client(self) -> Pair:
        return self.authority.issue("client", "alice")

    @cached_property
    def revoked(self) -> str:
        return self.authority.revoke(self.authority.issue("bob", "bob"))

    def key_pair(self) -> tuple[Path, Path]:
        """Writes an RSA key pair for signing tokens, and returns the public and the private file."""
        key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
        public, private = self.folder / "token.pub", self.folder / "token.key"
        public.write_bytes(key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))
        private.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
        return public, private

    def stores(self) -> tuple[Path, Path]:
        """Writes the server's key store and trust store in PKCS12, and returns their paths."""
        key = load_pem_private_key(Path(self.server.key_file).read_bytes(), None)
        assert isinstance(key, EllipticCurvePrivateKey)
        own, authority = (
            load_pem_x509_certificate(Path(file).read_bytes())
            for file in (self.server.cert_file, self.authority.ca_file)
        )
        encrypted = BestAvailableEncryption(STORE_PASSWORD.encode())
        keys, trusted = self.folder / "keys.p12", self.folder / "trusted.p12"
        keys.write_bytes(pkcs12.serialize_key_and_certificates(b"server", key, own, None, encrypted))
        trusted.write_bytes(pkcs12.serialize_key_and_certificates(None, None, None, [authority], encrypted))
        return keys, trusted

    @cached_property
    def users(self) -> Path:
        """A JAAS file with the SASL users, in ZooKeeper's format."""
        file = self.folder / "jaas.conf"
        user = f'user_{SASL["username"]}="{SASL["password"]}"'
        file.write_text(f"Server {{ org.apache.zookeeper.server.auth.DigestLoginModule required {user}; }};")
        return file


class SelfSigned(OurEtcd):
    """An etcdcore server that generates its own certificates."""

    @property
    def client_url(self) -> str:
        return f"https://{self.address}"

    @property
    def peer_url(self) -> str:
        return f"https://127.0.0.1:{self.peer_port}"

    @property
    def own_certificate(self) -> Path:
        """The path of the generated certificate, which exists once the server has started."""
        return self.data_dir / "fixtures" / "client" / "cert.pem"

    def channel(self) -> grpc.Channel:
        made = self.own_certificate
        return grpc.secure_channel(
            self.address, grpc.ssl_channel_credentials(made.read_bytes() if made.exists() else None)
        )


@dataclass(frozen=True, slots=True)
class FlagGroup:
    """The flags of one etcdcore server, and the kind of TLS that its ports use."""

    name: str
    words: Callable[[FlagFiles], list[str]]
    requires_certificate: bool = False
    is_self_signed: bool = False
    peer_scheme: str = "http"


def _observability(flag_files: FlagFiles) -> list[str]:
    return [
        "--metrics=extensive",
        f"--listen-metrics-urls=http://127.0.0.1:{free_port()}",
        "--warning-unary-request-duration=1ns",
        "--warning-apply-duration=1ns",
        "--log-level=debug",
        "--log-format=console",
        f"--log-outputs={flag_files.folder / 'rotated.log'}",
        "--enable-log-rotation",
        '--log-rotation-config-json={"maxsize": 1, "maxbackups": 1}',
    ]


def _limits(flag_files: FlagFiles) -> list[str]:
    return [
        "--snapshot-count=1",
        "--snapshot-catchup-entries=10",
        "--corrupt-check-time=1s",
        "--compact-hash-check-time=1s",
        "--heartbeat-interval=50",
        "--election-timeout=500",
        "--quota-backend-bytes=100000000",
        "--backend-batch-interval=1ms",
        "--backend-batch-limit=1",
        "--max-txn-ops=3",
        "--max-request-bytes=4096",
        "--max-response-bytes=8388608",
        "--max-concurrent-streams=10",
        "--grpc-keepalive-min-time=1s",
        "--grpc-keepalive-interval=1s",
        "--grpc-keepalive-timeout=30s",
        "--socket-reuse-port",
        "--enable-grpc-gateway=false",
        "--feature-gates=StopGRPCServiceOnDefrag=true",
        "--initial-cluster-state=new",
        "--initial-cluster-token=other",
        "--strict-reconfig-check=false",
        "--max-learners=2",
        "--auto-compaction-mode=revision",
        "--auto-compaction-retention=1",
        "--compaction-batch-limit=1",
        "--compaction-sleep-interval=1ms",
        "--watch-progress-notify-interval=100ms",
        "--unsafe-no-fsync",
        "--auth-token-ttl=1",
        "--bcrypt-cost=4",
        "--cors=http://example.net:80",
        "--host-whitelist=127.0.0.1",
    ]


def _secure(flag_files: FlagFiles) -> list[str]:
    return [
        f"--client-crl-file={flag_files.revoked}",
        "--client-cert-allowed-hostname=localhost",
        f"--peer-cert-file={flag_files.server.cert_file}",
        f"--peer-key-file={flag_files.server.key_file}",
        f"--peer-trusted-ca-file={flag_files.authority.ca_file}",
        "--peer-client-cert-auth",
        f"--peer-client-cert-file={flag_files.client.cert_file}",
        f"--peer-client-key-file={flag_files.client.key_file}",
        "--peer-cert-allowed-cn=alice",
        f"--peer-crl-file={flag_files.revoked}",
        "--tls-min-version=TLS1.2",
        "--tls-max-version=TLS1.2",
        "--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
        "--metrics=extensive",
    ]


def _peer_hostname(flag_files: FlagFiles) -> list[str]:
    """Returns flags that test `--peer-cert-allowed-hostname`.

    That flag needs a CA, and cannot be combined with `--peer-cert-allowed-cn`, which the `secure` group uses.
    """
    return [
        f"--peer-cert-file={flag_files.server.cert_file}",
        f"--peer-key-file={flag_files.server.key_file}",
        f"--peer-trusted-ca-file={flag_files.authority.ca_file}",
        "--peer-client-cert-auth",
        "--peer-cert-allowed-hostname=localhost",
    ]


def _self_signed(flag_files: FlagFiles) -> list[str]:
    public, private = flag_files.key_pair()
    return [
        "--auto-tls",
        "--peer-auto-tls",
        "--self-signed-cert-validity=2",
        f"--auth-token=jwt,sign-method=RS256,pub-key={public},priv-key={private},ttl=1m",
        "--auto-compaction-mode=periodic",
        "--auto-compaction-retention=1s",
    ]


def _grpcio(flag_files: FlagFiles) -> list[str]:
    http = f"--listen-client-http-urls=http://127.0.0.1:{free_port()}"
    return ["--grpc-server=grpcio", "--metrics=extensive", http, "--warning-unary-request-duration=1ns"]


GROUPS: Final = (
    FlagGroup("observability", _observability),
    FlagGroup("limits", _limits),
    FlagGroup("secure", _secure, requires_certificate=True),
    FlagGroup("peer-hostname", _peer_hostname, peer_scheme="https"),
    FlagGroup("self-signed", _self_signed, is_self_signed=True),
    FlagGroup("grpcio", _grpcio),
)


def serve_once(group: FlagGroup, folder: Path) -> None:
    """Starts a server with the group's flags, and checks put, get, watch, /health, /metrics and the gateway."""
    flag_files = FlagFiles(folder)
    words = group.words(flag_files)
    certificates = None
    if group.requires_certificate:
        files = (flag_files.authority.ca_file, flag_files.server.cert_file, flag_files.server.key_file)
        pair = (flag_files.client.cert_file, flag_files.client.key_file)
        certificates = Certificates(*map(Path, files), *map(Path, pair))
    kind = SelfSigned if group.is_self_signed else OurEtcd
    with kind(folder / "server", words, certificates=certificates, peer_scheme=group.peer_scheme) as server:
        with server.channel() as channel:
            put, get = channel.unary_unary(PUT_PATH), channel.unary_unary(RANGE_PATH)
            for _ in range(5):
                put(PUT, timeout=ANSWER_TIMEOUT_S)
                assert b"v" in get(RANGE, timeout=ANSWER_TIMEOUT_S)
            watch = channel.stream_stream(WATCH_PATH)(iter([WATCH]), timeout=ANSWER_TIMEOUT_S)
            assert next(watch)
            watch.cancel()
        http_urls = [word.partition("=")[2] for word in words if word.startswith("--listen-client-http-urls=")]
        url = http_urls[0] if http_urls else server.client_url
        context = _context(server)
        assert '"health":"true"' in _get(f"{url}/health", context)
        assert "etcd_server_id" in _get(f"{url}/metrics", context)
        if "--enable-grpc-gateway=false" not in words:
            assert '"count":"1"' in _get(f"{url}/v3/kv/range", context, b'{"key": "aw=="}')
        assert server.child.is_running()
        server.stop()


def _context(server: OurEtcd) -> ssl.SSLContext | None:
    if isinstance(server, SelfSigned):
        return ssl.create_default_context(cafile=server.own_certificate)
    files = server.certificates
    if files is None:
        return None
    assert files.client_certificate is not None
    context = ssl.create_default_context(cafile=files.authority)
    context.load_cert_chain(files.client_certificate, files.client_key)
    return context


def _get(url: str, context: ssl.SSLContext | None, body: bytes | None = None) -> str:
    with urllib.request.urlopen(url, body, context=context, timeout=ANSWER_TIMEOUT_S) as answer:
        text: str = answer.read().decode()
    return text


def bridge_flags(flag_files: FlagFiles) -> list[str]:
    """Returns every flag of a zkbridge server without an external etcd.

    --data-dir, --client-addr and --config are omitted.
    """
    peer = f"https://127.0.0.1:{free_port()}"
    keys, trusted = flag_files.stores()
    return [
        f"--secure-client-addr=127.0.0.1:{free_port()}",
        f"--key-store={keys}",
        f"--key-store-password={STORE_PASSWORD}",
        f"--trust-store={trusted}",
        f"--trust-store-password={STORE_PASSWORD}",
        "--client-auth=want",
        f"--jaas-config={flag_files.users}",
        "--force-new-cluster",
        "--corrupt-check-time=1",
        "--peer-cert-allowed-cn=alice",
        f"--peer-crl-file={flag_files.revoked}",
        "--name=n1",
        f"--initial-cluster=n1={peer}",
        "--initial-cluster-state=new",
        "--initial-cluster-token=other",
        f"--initial-advertise-peer-urls={peer}",
        f"--listen-peer-urls={peer}",
        "--heartbeat-interval=50",
        "--election-timeout=500",
        f"--peer-cert-file={flag_files.server.cert_file}",
        f"--peer-key-file={flag_files.server.key_file}",
        f"--peer-trusted-ca-file={flag_files.authority.ca_file}",
        "--peer-client-cert-auth",
        "--read-only-mode",
        f"--etcd-addr=127.0.0.1:{free_port()}",
        f"--admin-addr=127.0.0.1:{free_port()}",
        f"--metrics-addr=127.0.0.1:{free_port()}",
        "--log-level=debug",
        "--prefix=/other/",
        "--server-id=7",
        "--tick-time=500",
        "--min-session-timeout=1000",
        "--max-session-timeout=60000",
        "--max-client-cnxns=50",
        "--max-cnxns=60",
        "--four-letter-words=ruok,mntr,srvr",
        "--outstanding-limit=100",
        "--jute-maxbuffer=100000",
        "--extended-types",
        "--container-check-interval=100",
        "--super-digest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=",
        "--skip-acl",
        "--enforce-quota",
        "--compaction-retention=1",
        "--wal-segment-bytes=1048576",
        "--max-response-bytes=1048576",
    ]


def address_of(words: list[str], flag: str) -> str:
    """Returns the `host:port` of `--flag=host:port`."""
    return next(word.partition("=")[2] for word in words if word.startswith(f"--{flag}="))
