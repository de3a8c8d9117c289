"""Every port and every client accepts the same certificate files."""

import asyncio
import os
import ssl
import textwrap
from dataclasses import replace
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization

import etcdcore
import zkbridge
from etcdcore import ConfigError, ServerConfig, StartError, TlsConfig, start_etcd
from etcdcore.client import ClientTls, EtcdError, connect, connect_http2
from etcdcore.member.admin.authentication import _open_jwt
from etcdcore.tls.certificates import ServerTls, TlsRefused, client_context
from etcdcore.tls.context import make_context
from etcdcore.tls.pem import read_credentials
from tests.certificates import REJECTED_FOR_TLS, TRUSTED_FOR_TLS, Authority, trusted_certificate
from tests.unit.etcdcore.tls.test_certificates import _handshake
from zkbridge.config.tls import StoreFile, TlsSettings
from zkbridge.tls.port_tls import PortTls

SAVED_AS = {
    "plain": str.encode,
    "byte-order mark and CRLF": lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"),
    "UTF-16": lambda text: text.encode("utf-16"),
    "Latin-1 comment": lambda text: f"# Zürich\n{text}".encode("latin-1"),
    "pasted": lambda text: textwrap.indent(text, "  ").replace("\n", " \n\n").encode(),
    "TRUSTED CERTIFICATE": lambda text: (text if "KEY" in text else trusted_certificate(text)).encode(),
    "trust settings": lambda text: (text if "KEY" in text else trusted_certificate(text, TRUSTED_FOR_TLS)).encode(),
}
CASES = [*(("root", form) for form in SAVED_AS), ("intermediate", "plain"), ("intermediate", "TRUSTED CERTIFICATE")]


def files_of(folder, issuer, form="plain"):
    """Writes a CA file that holds only the issuer, a certificate and a private key, and returns the three paths."""
    root = Authority(folder / "root", "root")
    authority = root if issuer == "root" else Authority(folder / "intermediate", "intermediate", root)
    pair = authority.issue("own", "own")
    paths = (authority.ca_file, pair.cert_file, pair.key_file)
    for path in map(Path, paths):
        path.write_bytes(SAVED_AS[form](path.read_text()))
    return paths


def tls_of(ca, cert, key):
    return TlsConfig(cert_file=cert, key_file=key, trusted_ca_file=ca)


async def put_over_tls(folder, server_files, client_files, grpc_server, connector):
    config = ServerConfig(
        data_dir=str(folder / "data"),
        listen_client_urls=("https://127.0.0.1:0",),
        client_tls=tls_of(*server_files),
        grpc_server=grpc_server,
    )
    async with (
        start_etcd(config) as etcd,
        connector(etcd.client_urls[0], tls=ClientTls(*client_files), timeout_s=20) as client,
    ):
        await client.put("key", "value")
        return (await etcd.client.get("key")) is not None


@pytest.mark.parametrize(("grpc_server", "connector"), [("own", connect), ("grpcio", connect_http2)])
@pytest.mark.parametrize(("issuer", "form"), CASES)
def test_both_etcd_servers_and_both_clients_accept_the_files(tmp_path, issuer, form, grpc_server, connector):
    files = files_of(tmp_path, issuer, form)
    assert asyncio.run(put_over_tls(tmp_path, files, files, grpc_server, connector))


@pytest.mark.parametrize(("issuer", "form"), CASES)
def test_the_peer_port_the_dialer_and_the_zookeeper_port_accept_the_files(tmp_path, issuer, form):
    ca, cert, key = files_of(tmp_path, issuer, form)
    dialer = client_context(tls_of(ca, cert, key))
    port = ServerTls(tls_of(ca, cert, key))
    assert port.check_client(_handshake(port, dialer)[0]) == "own"
    both = tmp_path / "both.pem"
    both.write_bytes(Path(key).read_bytes() + Path(cert).read_bytes())
    stores = StoreFile("ssl.keyStore.location", str(both)), StoreFile("ssl.trustStore.location", ca)
    zookeeper = PortTls(TlsSettings(key_store=stores[0], trust_store=stores[1]))
    assert zookeeper.subject_of(_handshake(zookeeper, dialer)[0]) == "CN=own"


@pytest.mark.parametrize(("grpc_server", "connector"), [("own", connect), ("grpcio", connect_http2)])
@pytest.mark.parametrize("stranger", ["client", "server"])
def test_trusting_an_intermediate_does_not_trust_its_sibling(tmp_path, grpc_server, connector, stranger):
    root = Authority(tmp_path / "root", "root")
    trusted, sibling = (Authority(tmp_path / name, name, root) for name in ("trusted", "sibling"))
    good, bad = trusted.issue("own", "own"), sibling.issue("own", "own")
    with open(bad.cert_file, "a") as chain:
        chain.write(Path(sibling.ca_file).read_text() + Path(root.ca_file).read_text())
    server, client = (good, bad) if stranger == "client" else (bad, good)
    files = [(trusted.ca_file, pair.cert_file, pair.key_file) for pair in (server, client)]
    with pytest.raises(EtcdError):
        asyncio.run(put_over_tls(tmp_path, *files, grpc_server, connector))


@pytest.mark.parametrize(
    "disable", [lambda pem: trusted_certificate(pem, REJECTED_FOR_TLS), lambda pem: textwrap.indent(pem, "# ")]
)
def test_a_rejected_or_commented_out_authority_is_not_trusted(tmp_path, disable):
    ca, cert, key = files_of(tmp_path, "root")
    dialer = client_context(tls_of(ca, cert, key))
    Path(ca).write_text(Path(Authority(tmp_path / "other").ca_file).read_text() + disable(Path(ca).read_text()))
    with pytest.raises(ssl.SSLError):
        _handshake(ServerTls(tls_of(ca, cert, key)), dialer)


def test_files_are_loaded_where_python_has_no_memory_files(tmp_path, monkeypatch):
    monkeypatch.delattr(os, "memfd_create")
    ca, cert, key = files_of(tmp_path, "root")
    context = make_context(read_credentials(ca_file=ca, cert_file=cert, key_file=key), is_server=False)
    assert context.cert_store_stats()["x509_ca"] == 1


def test_an_encrypted_key_and_a_file_that_is_not_pem_are_named(tmp_path):
    ca, cert, key = files_of(tmp_path, "root")
    encrypted = serialization.load_pem_private_key(Path(key).read_bytes(), None).private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.TraditionalOpenSSL,
        serialization.BestAvailableEncryption(b"secret"),
    )
    Path(key).write_bytes(encrypted)
    with pytest.raises(ConfigError, match=f"{key} can't be used: the key is encrypted"):
        ServerTls(tls_of(ca, cert, key))
    Path(ca).write_text("")
    with pytest.raises(ConfigError, match=f"trusted CA file {ca} can't be used: .*expected PEM"):
        ServerTls(tls_of(ca, cert, key))


@pytest.mark.parametrize("form", ["byte-order mark and CRLF", "UTF-16", "pasted"])
def test_a_revocation_list_and_a_jwt_key_are_read_like_certificates(tmp_path, form):
    authority = Authority(tmp_path)
    pair = authority.issue("own", "own")
    tls = tls_of(authority.ca_file, pair.cert_file, pair.key_file)
    crl = Path(authority.revoke(pair))
    pem = x509.load_der_x509_crl(crl.read_bytes()).public_bytes(serialization.Encoding.PEM)
    crl.write_bytes(SAVED_AS[form](pem.decode()))
    port = ServerTls(replace(tls, crl_file=str(crl)))
    with pytest.raises(TlsRefused, match="is revoked"):
        port.check_client(_handshake(port, client_context(tls))[0])
    for path in (Path(pair.key_file), Path(pair.cert_file)):
        path.write_bytes(SAVED_AS[form](path.read_text()))
    tokens = _open_jwt(f"jwt,sign-method=ES256,priv-key={pair.key_file},pub-key={pair.cert_file}")
    assert tokens.verify(tokens.sign("user", 1, 0), 0) == ("user", 1)


def test_no_module_builds_a_context_of_its_own():
    sources = [path for package in (etcdcore, zkbridge) for path in Path(package.__file__).parent.rglob("*.py")]
    calls = ("create_default_context(", "load_verify_locations(", "load_cert_chain(")
    assert [path.name for path in sources if any(call in path.read_text() for call in calls)] == ["context.py"]


def test_grpcio_does_not_start_if_it_cannot_ask_for_client_certificates(tmp_path):
    _, cert, key = files_of(tmp_path, "root")
    config = ServerConfig(
        data_dir=str(tmp_path / "data"),
        listen_client_urls=("https://127.0.0.1:0",),
        client_tls=TlsConfig(cert_file=cert, key_file=key, client_cert_auth=True),
        grpc_server="grpcio",
    )

    async def start():
        async with start_etcd(config):
            pytest.fail("the server started")

    with pytest.raises(StartError, match="--client-cert-auth needs --trusted-ca-file"):
        asyncio.run(start())
