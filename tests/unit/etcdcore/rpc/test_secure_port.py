"""Tests the TLS listener when the process has run out of file descriptors."""

import asyncio
import resource
import socket
import ssl
from contextlib import contextmanager

from etcdcore.rpc.secure_port import TLS_HANDSHAKE, SecurePort
from tests.waiting import until


@contextmanager
def no_new_descriptors():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_a_handshake_without_a_free_descriptor_ends_only_that_connection():
    async def scenario():
        listening = socket.create_server(("127.0.0.1", 0))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        async with asyncio.TaskGroup() as group:
            port = SecurePort(group, listening, context, None, asyncio.Protocol, None, 600)
            port.start()
            with socket.create_connection(listening.getsockname()) as client:
                await until(lambda: port.waiting_count == 1)
                with no_new_descriptors():
                    client.send(TLS_HANDSHAKE)
                    await until(lambda: port.waiting_count == 0, what="the port has closed the connection")
            with socket.create_connection(listening.getsockname()):
                await until(lambda: port.waiting_count == 1)
            port.close()

    asyncio.run(scenario())
