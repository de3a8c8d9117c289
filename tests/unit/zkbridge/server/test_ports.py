"""Tests the order in which a server opens its client ports."""

import asyncio
import socket

import pytest

from tests.certificates import Authority
from tests.simulation.bridge.memory_backend import MemoryBackend
from tests.unit.etcdcore.member.fakes import on_loop
from zkbridge.config.load import load_config
from zkbridge.server.ports import ServerPorts
from zkbridge.server.standalone import StandaloneMode


@on_loop
async def test_the_plaintext_port_stays_closed_until_the_tls_port_is_open(tmp_path):
    """Health checks use the plaintext port, so it must not answer while TLS clients are still refused."""
    pair = Authority(tmp_path / "ca", "ca").issue("server", "server")
    key_store = tmp_path / "server.pem"
    key_store.write_text((tmp_path / pair.key_file).read_text() + (tmp_path / pair.cert_file).read_text())
    with socket.create_server(("127.0.0.1", 0)) as occupied:
        zoo_cfg = tmp_path / "zoo.cfg"
        zoo_cfg.write_text(
            f"dataDir={tmp_path}\nsecureClientPort={occupied.getsockname()[1]}\nsecureClientPortAddress=127.0.0.1\n"
            f"ssl.keyStore.location={key_store}\nssl.clientAuth=none\n"
        )
        config = load_config({"config": str(zoo_cfg), "client_addr": "127.0.0.1:0"}, {})
        mode = StandaloneMode(config, MemoryBackend())
        ports = ServerPorts(mode)
        async with asyncio.TaskGroup() as group:
            with pytest.raises(OSError, match="secureClientPort"):
                await ports.open_for_clients(group)
            plaintext_port = mode.state.connections.port
            await ports.close()
    assert plaintext_port == -1
