"""Runs an etcd server inside any asyncio program.

    async with start_etcd(ServerConfig(data_dir="data")) as etcd:
        await etcd.client.put("key", "value")

A process can run any number of servers, on uvloop or on asyncio's own loop. They install no signal handlers and do not
configure logging (see `etcdcore.logs.logger`). If a server fails, the code inside its `async with` block is cancelled
and the server's error is raised.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from contextvars import copy_context
from typing import Final, final

from etcdcore.client.caller import Caller
from etcdcore.client.client import Client
from etcdcore.config.settings import ServerConfig
from etcdcore.exception_groups import unwrap_group
from etcdcore.logs.logger import SERVER_LOGGER
from etcdcore.logs.setup import embedded_logger
from etcdcore.rpc.local import LocalChannel
from etcdcore.server.server import EtcdServer, ServerRunner


@final
class Etcd:
    """A running embedded server and an in-process client for it."""

    def __init__(self, life: ServerRunner, serving: asyncio.Task[None], server: EtcdServer) -> None:
        self._runner: Final = life
        self._serving: Final = serving
        self.server: Final = server
        self.client: Final = self.new_client()
        """An in-process client that is not logged in. `new_client` creates a client that logs in as a user."""

    @property
    def config(self) -> ServerConfig:
        return self._runner.config

    @property
    def client_urls(self) -> tuple[str, ...]:
        """The URLs at which network clients can connect. Port 0 is replaced by the port that was bound."""
        return tuple(str(url) for url in self.server.client_urls)

    def new_client(self, user: str = "", password: str = "") -> Client:
        """Creates another in-process client, which logs in as `user` if authentication is enabled."""
        return Client(Caller(LocalChannel(self.server.services.table), user, password))

    async def close(self) -> None:
        """Shuts the server down and waits until its data is on disk. Idempotent; leaving `async with` calls it."""
        self._runner.stop()
        await asyncio.wait((self._serving,))
        await self.client.close()


@asynccontextmanager
async def start_etcd(config: ServerConfig) -> AsyncIterator[Etcd]:
    """Starts a server and yields it once it serves clients.

    Raises StartError (a port in use, a locked data directory) and ConfigError.
    """
    runner = ServerRunner(config)
    try:
        with embedded_logger(config) as logger:
            context = copy_context()
            context.run(SERVER_LOGGER.set, logger)
            async with asyncio.TaskGroup() as group:
                serving = group.create_task(runner.serve(), name=f"etcd {config.name}", context=context)
                await runner.ready.wait()
                assert runner.server is not None, "ready with a server"
                etcd = Etcd(runner, serving, runner.server)
                try:
                    yield etcd
                finally:
                    await etcd.close()
    except BaseExceptionGroup as group_error:
        raise unwrap_group(group_error) from group_error
