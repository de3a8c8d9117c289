"""Tests which certificates etcd and etcdcore accept for a given CA file: on ports, in the proxy and in discovery."""

import ssl
import urllib.request
from pathlib import Path

import pytest

from integration.etcd.proxy.process import front
from integration.peers.etcd import TARGETS, Certificates, Etcdctl, OurEtcd, RealEtcd, target_names
from integration.peers.process import free_port
from tests.certificates import TRUSTED_FOR_TLS, Authority, trusted_certificate

ANCHORS = ["root without key usage", "intermediate alone", "trusted certificate"]


class Site:
    """The CAs and certificates of one test.

    `issuer` signs the server's and the client's certificate. `sibling` is an intermediate CA under the same root.
    `ca_file` holds the issuer's certificate in the form that `anchor` selects.
    """

    def __init__(self, folder, anchor):
        root = Authority(folder / "root", "root")
        self.issuer = Authority(folder / "issuer", "issuer", root) if anchor == "intermediate alone" else root
        self.sibling = Authority(folder / "sibling", "sibling", root)
        self.server, self.client = self.issuer.issue("server"), self.issuer.issue("client")
        text = Path(self.issuer.ca_file).read_text()
        self.ca_file = folder / "anchor.pem"
        self.ca_file.write_text(trusted_certificate(text, TRUSTED_FOR_TLS) if anchor == "trusted certificate" else text)

    def certificates(self):
        pairs = (self.server.cert_file, self.server.key_file, self.client.cert_file, self.client.key_file)
        return Certificates(Path(self.issuer.ca_file), *map(Path, pairs))

    def status(self, url, pair):
        context = ssl.create_default_context(cafile=self.issuer.ca_file)
        context.verify_flags = ssl.VERIFY_X509_PARTIAL_CHAIN
        context.load_cert_chain(pair.cert_file, pair.key_file)
        with urllib.request.urlopen(url, context=context, timeout=60) as answer:
            return answer.status


# etcd does not start with a TRUSTED CERTIFICATE block that has trust settings ("x509: trailing data").
@pytest.mark.parametrize(
    ("target", "anchor"),
    [(name, anchor) for name in target_names() for anchor in ANCHORS if name == "etcdcore" or "trusted" not in anchor],
)
def test_the_client_peer_and_metrics_ports_trust_the_anchor_alone(target, anchor, tmp_path):
    site = Site(tmp_path, anchor)
    metrics = f"https://127.0.0.1:{free_port()}"
    flags = [f"--{prefix}trusted-ca-file={site.ca_file}" for prefix in ("", "peer-")]
    flags += [f"--peer-cert-file={site.server.cert_file}", f"--peer-key-file={site.server.key_file}"]
    flags += ["--peer-client-cert-auth", f"--listen-metrics-urls={metrics}"]
    with TARGETS[target](tmp_path / "server", flags, certificates=site.certificates(), peer_scheme="https") as server:
        for url in (f"{server.client_url}/version", f"{server.peer_url}/version", f"{metrics}/metrics"):
            assert site.status(url, site.client) == 200
            with pytest.raises(OSError):
                site.status(url, site.sibling.issue("stranger"))


@pytest.mark.parametrize("anchor", ANCHORS)
def test_the_proxy_and_discovery_trust_the_anchor(anchor, tmp_path):
    site = Site(tmp_path, anchor)
    with RealEtcd(tmp_path / "etcd", certificates=site.certificates()) as etcd:
        flags = [f"--cacert={site.ca_file}", f"--cert={site.client.cert_file}", f"--key={site.client.key_file}"]
        own = [f"--cert-file={site.server.cert_file}", f"--key-file={site.server.key_file}"]
        with front(tmp_path, "grpc-proxy", [etcd], *flags, *own, f"--trusted-ca-file={site.ca_file}") as proxy:
            etcdctl = Etcdctl(f"https://{proxy.address}", f"--cacert={site.issuer.ca_file}", *flags[1:])
            assert etcdctl("put", "/_etcd/registry/t/_config/size", "1").strip() == "OK"
        discovery = [f"--discovery-{flag[2:]}" for flag in (*flags, "--token=t", f"--endpoints={etcd.client_url}")]
        member = OurEtcd(tmp_path / "member", discovery)
        at = member.child.command.index("--initial-cluster")
        del member.child.command[at : at + 2]
        with member:
            assert member.peer_url in Etcdctl.of(etcd)("get", "/_etcd/registry/t/members", "--prefix")
