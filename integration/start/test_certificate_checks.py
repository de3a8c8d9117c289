"""Tests that etcdcore makes every certificate check that a flag requests, or else refuses to start."""

import ssl
import subprocess
import urllib.request

import pytest

from integration.etcd.proxy.process import front
from integration.peers.build import our_python
from integration.peers.etcd import OurEtcd
from integration.peers.process import free_port
from tests.certificates import Authority

PAIR = "--cert-file={cert} --key-file={key}"
PEER_PAIR = "--peer-cert-file={cert} --peer-key-file={key}"
GRPCIO = f"--grpc-server=grpcio {PAIR} --trusted-ca-file={{ca}}"


@pytest.mark.parametrize(
    ("others", "flag"),
    [
        (f"--auto-tls {PEER_PAIR}", "--peer-cert-allowed-cn=member"),
        ("--auto-tls --peer-auto-tls", "--peer-trusted-ca-file={ca}"),
        (f"--peer-auto-tls {PAIR}", "--client-cert-allowed-hostname=a"),
        ("--peer-auto-tls --auto-tls", "--client-cert-auth"),
        (f"--peer-auto-tls {GRPCIO}", "--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"),
        (f"--peer-auto-tls {GRPCIO}", "--tls-min-version=TLS1.3"),
        ("grpc-proxy start", "--trusted-ca-file={ca}"),
        (f"grpc-proxy start {PAIR}", "--client-crl-file={crl}"),
    ],
)
def test_a_check_that_would_never_happen_stops_the_start(others, flag, tmp_path):
    authority = Authority(tmp_path)
    pair = authority.issue("server")
    files = {"ca": authority.ca_file, "cert": pair.cert_file, "key": pair.key_file, "crl": authority.revoke()}
    words = f"{others} {flag}".format(**files).split()
    if words[0] == "grpc-proxy":
        words += [f"--listen-addr=127.0.0.1:{free_port()}", f"--endpoints=127.0.0.1:{free_port()}"]
    else:
        client, peer = (f"https://127.0.0.1:{free_port()}" for _ in range(2))
        words += [f"--{name}-client-urls={client}" for name in ("listen", "advertise")]
        words += [f"--{name}-peer-urls={peer}" for name in ("listen", "initial-advertise")]
    command = [*our_python(), "-m", "etcdcore", *words, f"--data-dir={tmp_path / 'data'}"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode != 0 and flag.partition("=")[0] in done.stderr.splitlines()[-1], done.stderr


def test_the_proxy_refuses_a_revoked_certificate(tmp_path):
    authority = Authority(tmp_path)
    own, alice, bob = (authority.issue(name, name) for name in ("proxy", "alice", "bob"))
    flags = [f"--cert-file={own.cert_file}", f"--key-file={own.key_file}", f"--trusted-ca-file={authority.ca_file}"]
    flags.append(f"--client-crl-file={authority.revoke(bob)}")
    with OurEtcd(tmp_path / "server") as server, front(tmp_path, "grpc-proxy", [server], *flags) as proxy:

        def status(pair):
            context = ssl.create_default_context(cafile=authority.ca_file)
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            context.load_cert_chain(pair.cert_file, pair.key_file)
            with urllib.request.urlopen(f"https://{proxy.address}/proxy/metrics", context=context, timeout=60) as page:
                return page.status

        assert status(alice) == 200
        with pytest.raises(OSError):
            status(bob)
        assert "is revoked" in proxy.child.log_text()
