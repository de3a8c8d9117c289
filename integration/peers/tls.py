"""Creates TLS certificates for a server and its clients. ZooKeeper and zkbridge use the same files and settings."""

from __future__ import annotations

import ssl
from pathlib import Path
from typing import Final

from tests.certificates import Authority, Pair

NETTY: Final = "org.apache.zookeeper.server.NettyServerCnxnFactory"


class Stores:
    """A CA, a server's key store and trust store in PEM, and a client certificate."""

    def __init__(self, folder: Path) -> None:
        self.authority: Final = Authority(folder)
        self.key_store: Final = self.write("server-store.pem", self.authority.issue("server", "server"))
        self.client: Final = self.authority.issue("client", "client")

    def write(self, name: str, pair: Pair) -> Path:
        """Writes a PEM key store with the pair's key and certificate, and returns its path."""
        path = Path(self.authority.ca_file).with_name(name)
        path.write_bytes(Path(pair.key_file).read_bytes() + Path(pair.cert_file).read_bytes())
        return path

    def settings(self, port: int | None) -> dict[str, str]:
        """Returns the zoo.cfg settings for TLS. Without `port`, the plain client port also accepts TLS."""
        asking = {"client.portUnification": "true"} if port is None else {"secureClientPort": str(port)}
        return {
            **asking,
            "serverCnxnFactory": NETTY,
            "ssl.keyStore.location": str(self.key_store),
            "ssl.trustStore.location": self.authority.ca_file,
        }

    def context(self, pair: Pair | None) -> ssl.SSLContext:
        """Returns a client's TLS context. If `pair` is given, the client authenticates with that certificate."""
        context = ssl.create_default_context(cafile=self.authority.ca_file)
        if pair is not None:
            context.load_cert_chain(pair.cert_file, pair.key_file)
        return context
